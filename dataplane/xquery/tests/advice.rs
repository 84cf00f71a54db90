//! Errors for mistakes that newcomers make say what to write instead.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;

#[test]
fn a_common_mistake_gets_the_next_step() {
    let context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
    for (text, advice) in [
        ("<a/>?b", "select from a node with /"),
        ("upper-case(<a><b/><b/></a>/b)", "select one item with [1]"),
        ("<a/>/tei:p", "declare namespace tei = \"URI\";"),
        ("json-set(<a/>, 1)", "did you mean dbxml:json-set?"),
        ("for $p in <a/> group by $p/@n return 1", "write group by $key := PATH"),
        ("<a><b/><b/></a> transform with { replace value of node b with 1 }", "has 2 items; update each in a for"),
    ] {
        let query = Query::compile(text, &Options::default(), &NoResolver);
        let error = query.and_then(|query| query.run(&context)).unwrap_err();
        assert!(error.message.contains(advice), "{text}: {error}");
    }
}
