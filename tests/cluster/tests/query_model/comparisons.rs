//! Compares replies with a model or with another way to run their query, and tallies the outcomes.

use phoenixmldb_cluster_tests::answers::{Answer, Query, Reply};

/// Differences after which a test stops: more of them usually have the same cause.
const DIFFERENCES_MAX: usize = 20;

#[derive(Debug, Default)]
pub(super) struct Comparisons {
    pub(super) total: usize,
    /// Those in which an error is expected, and which therefore prove little.
    pub(super) errors: usize,
    /// Those in which no item is expected, which prove little too.
    pub(super) empty: usize,
    differences: usize,
}

impl Comparisons {
    pub(super) fn with_model(&mut self, when: &str, query: &Query, expected: &Answer, reply: &Reply) {
        self.compare(when, query, expected, &reply.texts(), reply);
    }

    /// Unlike a model, another reply also predicts the kind and the document of each item.
    pub(super) fn with_reply(&mut self, when: &str, query: &Query, expected: &Reply, reply: &Reply) {
        self.compare(when, query, &expected.items(), &reply.items(), reply);
    }

    /// Counts an outcome of the reference, whether or not it is compared.
    pub(super) fn count(&mut self, expected: &Answer) {
        self.total += 1;
        self.errors += usize::from(expected.is_err());
        self.empty += usize::from(expected.as_ref().is_ok_and(Vec::is_empty));
    }

    #[track_caller]
    pub(super) fn assert_agreement(&self) {
        assert!(self.differences == 0, "see DIFFERENT in the output: {self:?}");
    }

    fn compare(&mut self, when: &str, query: &Query, expected: &Answer, found: &Answer, reply: &Reply) {
        self.count(expected);
        if found == expected {
            return;
        }
        self.differences += 1;
        let paths: Vec<&String> = reply.shards().iter().map(|shard| &shard.found_by).collect();
        let Query { text, variables, .. } = query;
        println!(
            "DIFFERENT {when}: {text}\n  with {variables:?}\n  by {paths:?}\n  {:.2000}",
            difference(expected, found)
        );
        if self.differences == DIFFERENCES_MAX {
            self.assert_agreement();
        }
    }
}

fn difference(expected: &Answer, found: &Answer) -> String {
    let (Ok(expected), Ok(found)) = (expected, found) else { return format!("expected {expected:?}, found {found:?}") };
    let at = expected.iter().zip(found).take_while(|(one, other)| one == other).count();
    let shown = |items: &[String]| format!("{:?} of {} items", items.get(at), items.len());
    format!("at position {}: expected {}, found {}", at + 1, shown(expected), shown(found))
}
