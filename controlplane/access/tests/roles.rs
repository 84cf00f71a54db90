//! What every role may do with every call, as one table: `golden/roles.txt`. A change of it has to be meant.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_access::calls::CALLS;
use phoenixmldb_access::{Grant, Need, Rights, Verdict, roles};
use std::fmt::Write;
use std::path::Path;

/// What a caller hears who calls with these rights. Containers that are hidden answer like missing ones.
fn answer(rights: &Rights, need: Need, container: &str) -> &'static str {
    match need {
        Need::Nobody | Need::Login => "yes",
        Need::Cluster(needed) if rights.has(needed) => "yes",
        Need::Cluster(_) => "denied",
        Need::Container(needed) => match rights.check(container, needed) {
            Verdict::Allowed => "yes",
            Verdict::Hidden => "missing",
            Verdict::Lacks(_) => "denied",
        },
    }
}

#[test]
fn every_role_may_call_what_the_table_says() {
    let clerk = ["query,put:orders*", "get:prices"].map(|grant| Grant::parse(grant).unwrap());
    let mut callers: Vec<(&str, Rights, &str)> =
        roles::all_built_in().map(|(name, grant)| (name, Rights::of([grant]), "orders")).collect();
    callers.extend(
        ["orders-2026", "prices", "salaries"].map(|container| (container, Rights::of(clerk.clone()), container)),
    );
    let mut text = String::from(
        "The first columns are the built-in roles. The last three are a role with the grants query,put:orders* and get:prices, on\n\
         containers of these names.\n\n",
    );
    write!(text, "{:<28}", "").unwrap();
    callers.iter().for_each(|(name, ..)| write!(text, "{name:<12}").unwrap());
    for (service, calls) in CALLS {
        write!(text, "\n\n{}", if service.is_empty() { "pages" } else { service }).unwrap();
        for (call, need) in *calls {
            write!(text, "\n  {call:<26}").unwrap();
            callers.iter().for_each(|(_, rights, at)| write!(text, "{:<12}", answer(rights, *need, at)).unwrap());
        }
    }
    let text: String = text.lines().flat_map(|line| [line.trim_end(), "\n"]).collect();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/roles.txt");
    if std::env::var_os("PHOENIXMLDB_GOLDEN").is_some() {
        std::fs::create_dir_all(golden.parent().unwrap()).unwrap();
        std::fs::write(&golden, &text).unwrap();
    }
    let expected = std::fs::read_to_string(&golden).unwrap();
    assert_eq!(text, expected, "if the change is meant: ./check --write-golden");
}
