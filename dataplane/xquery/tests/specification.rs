//! Statements of the specifications as tables: each line has an expression with its value or error.
//!
//! ```text
//!  # a heading
//!  expression ==> what it is as text             \n stands for a new line
//!  expression ==> !CODE                          or !CODE|CODE where the specification allows several
//!  @module URI text of a library module          for all lines behind it
//! ```
//!
//! Every expression is evaluated with and without the rewrites of the compiler, and serialized directly and from its
//! value. All results have to agree. The W3C's test suite (`tests/conformance`) has far more cases; the tables here
//! have what it does not test, or only tests in passing.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::serialize;
use phoenixmldb_xdm::{QueryBudget, Str};
use phoenixmldb_xquery::functions::parsing::declared_parameters;
use phoenixmldb_xquery::{DynamicContext, Options, Query, Resolver};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of steps that an expression may take.
const FUEL: u64 = 200_000_000;

/// Library modules with their namespaces.
#[derive(Clone, Default)]
struct Modules(Vec<(String, String)>);

impl Resolver for Modules {
    fn new_uuid(&self) -> Result<String> {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        Ok(CALLS.fetch_add(1, Ordering::Relaxed).to_string())
    }

    fn module(&self, namespace: &str, _hints: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        let of_namespace = self.0.iter().enumerate().filter(|(_, (uri, _))| uri == namespace);
        let found: Vec<_> =
            of_namespace.map(|(at, (uri, text))| (Some(format!("{uri}/{at}").into()), text.clone())).collect();
        if found.is_empty() { Err(fail("XQST0059", format!("there is no module {namespace}"))) } else { Ok(found) }
    }
}

/// The result as text: serialized from its value, and directly.
fn run(expression: &str, modules: &Arc<Modules>, optimize: bool) -> Result<[String; 2]> {
    let options = Options { base_uri: Some("http://base/query".into()), optimize, ..Options::default() };
    let query = Query::compile(expression, &options, &**modules)?;
    let now = Moment { year: 2024, month: 2, day: 3, zone: Some(0), ..Moment::DEFAULT };
    let mut context = DynamicContext::new(now, modules.clone());
    context.budget = Arc::new(QueryBudget::new(FUEL, None));
    let mut parameters = declared_parameters(query.static_context(), &**modules)?;
    parameters.omit_declaration = true;
    let built = serialize::sequence(&query.run(&context)?, &parameters)?;
    Ok([built, query.serialize(&context, &parameters)?])
}

/// The value, or `!CODE` for an error.
fn outcome(result: Result<[String; 2]>) -> [String; 2] {
    result.unwrap_or_else(|error| std::array::from_fn(|_| format!("!{}", error.code.local)))
}

fn check(table: &str) {
    let mut modules = Arc::new(Modules::default());
    let mut wrong = Vec::new();
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(module) = line.strip_prefix("@module ") {
            let (uri, text) = module.split_once(' ').unwrap();
            Arc::make_mut(&mut modules).0.push((uri.to_owned(), text.to_owned()));
            continue;
        }
        let (expression, expected) = line.rsplit_once(" ==>").unwrap();
        let expected = expected.trim().replace("\\n", "\n");
        let fits = |found: &String| match (expected.strip_prefix('!'), found.strip_prefix('!')) {
            (Some(codes), Some(code)) => codes.split('|').any(|known| known == code),
            _ => found.trim() == expected.trim(),
        };
        let [built, streamed] = outcome(run(expression, &modules, true));
        let [plain, _] = outcome(run(expression, &modules, false));
        if ![&built, &streamed, &plain].into_iter().all(fits) {
            wrong.push(format!("{expression}\n    is       {built}\n    streamed {streamed}\n    plain    {plain}\n    not      {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{} expressions are not what they should be:\n{}", wrong.len(), wrong.join("\n"));
}

/// Makes a test for each table.
macro_rules! tables {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            check(include_str!(concat!("specification/", stringify!($name), ".txt")));
        }
    )*};
}

tables! { constructors crypto csv documents full_text json_maps_and_arrays modules patterns pictures scores serialization types vectors }
