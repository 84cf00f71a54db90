//! A fragment over a folder reads only the folder, and shares no cached state with those over the container.

use crate::fixture_test::{Answer, Replica, first, request};
use phoenixmldb_protocol::transport::{FragmentRequest, Output};

/// The documents are named 0000 to 0999, so the prefix 012 selects those from 120 to 129.
fn replica(indexes: &[&str]) -> Replica {
    Replica::with_indexes(indexes, true)
        .with_documents(1_000, |number| format!("<o n='{number}' last='d{}' kind='all'/>", number % 10))
}

fn in_folder(replica: &Replica, fragment: &str) -> Answer {
    replica.answer(&FragmentRequest { folder: "012".to_owned(), ..request(fragment, Output::Items) }, 1_000)
}

#[test]
fn a_folder_neither_uses_nor_fills_the_caches_of_its_container() {
    let replica = replica(&[]);
    for (fragment, folder, container) in [
        ("count($D)", "10", "1000"),
        ("count($D/o)", "10", "1000"),
        ("count($D/o[@last = 'd3'])", "1", "100"),
        ("max($D/o/@n)", "129", "999"),
    ] {
        for _ in 0..3 {
            let answer = in_folder(&replica, fragment);
            assert_eq!((answer.result.unwrap().as_str(), answer.summary.documents), (folder, 10), "{fragment}");
            assert_eq!(replica.ask(fragment).result.unwrap(), container, "{fragment}");
        }
    }
}

#[test]
fn a_folder_uses_an_index_only_while_that_is_cheap() {
    let replica = replica(&["@last", "@kind"]);
    let selective = in_folder(&replica, "count($D/o[@last = 'd3'])");
    assert_eq!(selective.result.unwrap(), "1");
    assert_eq!((selective.summary.found_by.as_str(), selective.summary.documents), ("the index @last", 1));
    let broad = in_folder(&replica, "count($D/o[@kind = 'all'])");
    assert_eq!(broad.result.unwrap(), "10");
    assert_eq!((broad.summary.found_by.as_str(), broad.summary.documents), ("folder scan", 10));
    let top = first(1, "for $o in $D/o", &[("string($o/@last)", "descending")], "string($o/@n)");
    assert_eq!(in_folder(&replica, &top).result.unwrap(), "129 of 0129;");
}
