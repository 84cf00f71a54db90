//! A generated query, and the comparison of two answers to it.

use std::fmt;

/// The values that a query is given for one of its external variables.
#[derive(Clone, Debug)]
pub struct Variable {
    pub name: String,
    /// The local name of its XML Schema type.
    pub type_name: &'static str,
    pub values: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct Case {
    pub text: String,
    pub variables: Vec<Variable>,
}

impl Case {
    #[must_use]
    pub const fn new(text: String) -> Self {
        Self { text, variables: Vec::new() }
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        let mut variables = self.variables.iter();
        variables
            .try_for_each(|bound| write!(f, "\n  with ${} as xs:{} = {:?}", bound.name, bound.type_name, bound.values))
    }
}

/// The serialized items of a result, or an error.
pub type Answer = Result<Vec<String>, String>;

/// Counts the outcomes of a run.
#[derive(Default, Debug)]
pub struct Tally {
    pub queries: usize,
    /// Queries that fail in the model.
    pub errors: usize,
    /// Queries without items in the model.
    pub empty: usize,
    /// A report for each query whose answer differs.
    pub differences: Vec<String>,
}

/// Differences after which a run stops, in queries: more of them usually have the same cause.
const DIFFERENCES_MAX: usize = 10;

impl Tally {
    /// Compares an answer with that of the model. Where the model fails, every answer is accepted: an optimized plan
    /// may avoid an error or meet another one first (XQuery 3.1 §2.3.4).
    pub fn compare(&mut self, case: &Case, expected: &Answer, found: &Answer) {
        self.queries += 1;
        self.errors += usize::from(expected.is_err());
        self.empty += usize::from(expected.as_ref().is_ok_and(Vec::is_empty));
        if expected.is_ok() && found != expected {
            let (expected, found) = (format!("{expected:?}"), format!("{found:?}"));
            let number = self.queries;
            self.differences
                .push(format!("query {number}: {case}\n  expected: {expected:.2000}\n  found:    {found:.2000}"));
        }
    }

    /// Whether a run of this many queries should continue.
    #[must_use]
    pub const fn wants_more(&self, queries: usize) -> bool {
        self.queries < queries && self.differences.len() < DIFFERENCES_MAX
    }

    /// Panics if an answer differed, or if too few queries had a result for the run to prove anything.
    pub fn assert_agreement(&self) {
        let Self { queries, errors, empty, differences } = self;
        assert!(differences.is_empty(), "{} of {queries} differ:\n\n{}", differences.len(), differences.join("\n\n"));
        assert!(
            errors * 10 < *queries && empty * 2 < *queries,
            "of {queries} queries, {errors} fail and {empty} are empty"
        );
    }
}
