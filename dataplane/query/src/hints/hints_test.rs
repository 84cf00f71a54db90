//! Which queries get a hint, and which must not.

use crate::hints::finding::{Finding, explanation};
use crate::hints::outline::{Outline, Source};
use crate::hints::state::Subject;
use crate::hints::walk::examine;
use phoenixmldb_structure::Collector;
use phoenixmldb_xdm::error::Cause;
use phoenixmldb_xdm::{ParseOptions, json, parse_into};
use std::sync::{Arc, LazyLock};

const XML: [&str; 2] = [
    "<planet id='07'><name>a</name><name>b</name><mass>9</mass><year>1999</year><x xmlns='urn:x'/><moon><size>1</size></moon></planet>",
    "<planet id='12'><name>c</name><mass>10.5</mass><mass/><year>2004</year><seen>false</seen></planet>",
];

const JSON: [&str; 2] = [
    r#"{"tags":["a","b"],"n":[1,2],"ok":false,"yes":true,"to":{"city":"X"},"from":{"city":"Y","zip":"2"},"none":[],"v":9,"mix":"a","price":"9.5","code":"09","at":"2026-01-01T10:00:00+09:00","utc":"2026-01-01T10:00:00Z"}"#,
    r#"{"tags":["c"],"n":[],"ok":true,"unit price":1,"v":10,"mix":["a","b"],"price":"10","code":"10","at":"2026-01-01T05:00:00Z","utc":"2026-01-01T05:00:00Z"}"#,
];

fn outline<T: AsRef<str>>(documents: &[T]) -> Arc<Outline> {
    let mut collector = Collector::default();
    for text in documents.iter().map(T::as_ref) {
        if text.starts_with('<') {
            parse_into(text.as_bytes(), &ParseOptions::default(), &mut collector).unwrap();
        } else {
            json::parse_json_into(text.as_bytes(), &mut collector).unwrap();
        }
    }
    Arc::new(Outline::new(collector.finish()))
}

/// Its paths end before `leaf`.
static DEEP: LazyLock<Arc<Outline>> = LazyLock::new(|| {
    let inner = "<leaf ref='1'>9</leaf><leaf>10</leaf><math xmlns='urn:m'/>";
    outline(&[format!("<doc><title/>{}{inner}{}</doc>", "<sec>".repeat(80), "</sec>".repeat(80))])
});

fn findings(query: &str) -> Vec<Finding> {
    let wide = format!("<w>{}</w>", Vec::from_iter((0..300).map(|number| format!("<k{number}/>"))).concat());
    let all = [
        ("x", outline(&XML)),
        ("j", outline(&JSON)),
        ("tei", outline(&["<TEI xmlns='urn:tei'><p/></TEI>"])),
        ("deep", DEEP.clone()),
        ("wide", outline(&[wide])),
        ("empty", outline::<&str>(&[])),
    ];
    let outlines = all.map(|(name, outline)| (Source { container: name.to_owned(), prefix: String::new() }, outline));
    let text = query.replace("$P", "collection('x')/planet").replace("$M", "collection('j')/map");
    assert!(phoenixmldb_xquery::syntax::parse_module(&text, None).is_ok(), "{text}");
    let subject = Subject { text: text.into(), ..Subject::default() };
    examine(&subject, &outlines.into()).findings
}

fn hints(query: &str) -> Vec<String> {
    let hints = findings(query).into_iter().filter_map(|finding| finding.into_hint(""));
    hints.map(|hint| format!("{}: {}; {}", hint.code, hint.message, hint.help)).collect()
}

#[test]
fn a_probable_mistake_gets_one_hint_with_the_right_spelling() {
    for (query, expected) in [
        ("$P/nmae/string()", "NO_MATCH: nmae matches nothing in x; did you mean name?"),
        ("for $p in $P where not($p/Mass) return 1", "did you mean mass?"),
        ("$P[id = 7]", "did you mean @id?"),
        ("$P/size", "did you mean moon/size?"),
        ("collection('j')/tags", "did you mean map/tags?"),
        ("collection('j')//from.zip", "did you mean from/zip?"),
        ("$M/unit_price", "did you mean unit_x0020_price?"),
        ("$P/moon/color", "the names here are size"),
        ("$P/x", "NAMESPACE: x matches nothing in x, where it is in the namespace urn:x; write *:x, or write ns:x"),
        ("collection('tei')//p", "declare default element namespace \"urn:tei\";"),
        ("<a xmlns='urn:a'>{ $P }</a>", "where it is in no namespace; write *:planet"),
        ("$M[count(tags) > 1]", "JSON_COUNTED: tags is a JSON array in j, and counts as one item; write count(tags/_)"),
        ("$M[ok = true]", "write true() for"),
        ("$M[not(v = null)]", "@type = \"null\""),
        ("$M/tags/_[0]", "NO_MATCH: position 0 matches nothing; write [1]"),
        ("for $p in $P order by $p/mass[1] descending return $p", "write number($p/mass[1])"),
        ("for $p in $P group by $m := $p/mass order by $m return $m", "write number($m)"),
        ("sort($P/mass)", "STRING_ORDER"),
        ("for $m in $M order by $m/price return $m", "STRING_ORDER: price contains numbers in JSON strings"),
        (
            "sort($M/at)",
            "different offsets, but is sorted as text; write sort(collection('j')/map/at, (), xs:dateTime#1)",
        ),
        ("collection('deep')//titel", "did you mean title?"),
        ("collection('deep')/doc/sec//laef", "did you mean leaf?"),
        ("collection('deep')//leaf/@reff", "did you mean @ref?"),
        ("collection('deep')//math", "where it is in the namespace urn:m"),
        ("collection('deep')/doc/leaf", "did you mean descendant::leaf?"),
        ("collection('deep')/doc/sec//title", "title matches nothing"),
        ("sort(collection('deep')//leaf)", "STRING_ORDER"),
    ] {
        let found = hints(query);
        assert!(matches!(&found[..], [only] if only.contains(expected)), "{query}: {found:?}");
    }
}

#[test]
fn a_query_that_may_be_right_gets_no_hint() {
    for query in [
        "$P/name, $P/*:x, $P/@id, $P//size/../../year, $P[seen], $P/name/following-sibling::mass, $P[mass > 1]",
        "declare default element namespace 'urn:tei'; collection('tei')/TEI/p",
        "declare namespace t = 'urn:tei'; collection('tei')//(p | t:p)",
        "$P[not(retracted)], delete node $P/retracted, ($P/retracted, 'no')[1]",
        "for $p in $P return if ($p/retracted) then $p/retracted/@by else ()",
        "collection('wide')/w/k299, collection('wide')//other, collection('empty')/a, collection('other')/a",
        "for $p in $P return (for $p in <a/> return $p/b, function($p) { $p/b })",
        "copy $c := $P modify insert node <b/> into $c return $c/b",
        "$M[tags/_ = 'a'], sum($M/n/_), $M/none/_, $M/v/@type, $M[tags], count($M/tags), $M[tags != '']",
        "$M[ok = true()], $M[exists(ok)], $M[yes], $M[ok], $M[not(ok)], $M[tags = 'a'], sum($M/n)",
        "$M[to = 'X'], $M[contains(., 'a')], $M[. contains text 'a'], map { 'a': $M/tags }",
        "$M[mix/(_, .[not(_)]) = 'a'], $M[mix = 'a' or mix/_ = 'a']",
        "replace value of node $M/v with 1, replace value of node $M/tags with ()",
        "for $p in $P order by $p/year, $p/@id, number($p/mass[1]), string($p/mass[1]), $p/name[1] return $p",
        "for $m in $M order by $m/v, $m/code, $m/utc, $m/to/city, xs:dateTime($m/at) return $m",
        "collection('deep')//(doc, title/../sec, sec/sec/leaf/@ref, leaf/following-sibling::*:math, @ref/..)",
    ] {
        assert_eq!(hints(query), [""; 0], "{query}");
    }
}

#[test]
fn an_error_is_explained_by_the_use_that_can_cause_it() {
    for (query, code, expected) in [
        ("$P[year > 1][mass > 10]", "FORG0001", "mass is empty in 1 of 3 places; write number(mass)"),
        ("for $p in $P return avg($p/mass)", "FORG0001", "write $p/mass[. castable as xs:double]"),
        ("map { 'a': 1, 'names': ('a', 'b') }", "SERE0023", "the value of \"names\" is a sequence"),
        ("$P/map { 'id': @id, 'names': name/string() }", "SERE0023", "the value of \"names\" is a sequence"),
        ("replace value of node $P/yaer with 1", "XUDY0027", "did you mean year?"),
    ] {
        let found = explanation(findings(query), code, Some(&Cause::NotANumber), None)
            .map(|it| format!("{}; {}", it.message, it.help));
        assert!(found.as_ref().is_some_and(|found| found.contains(expected)), "{query}: {found:?}");
    }
    assert!(explanation(findings("map { 'a': 1 }"), "SENR0001", Some(&Cause::UnserializableMap), None).is_none());
    assert!(
        explanation(findings("$P[mass > 10]"), "FORG0001", None, None).is_none(),
        "another kind of cast has failed"
    );
}

#[test]
fn deep_and_long_queries_are_examined_only_in_part() {
    assert_eq!(hints(&format!("{}$P/nmae{}", "count(".repeat(100), ")".repeat(100))), [""; 0]);
    let long = findings(&format!("collection('x') ! ({}1)", format!(".//{}, ", "a".repeat(200)).repeat(3_000)));
    assert!((1..3_000).contains(&long.len()), "{}", long.len());
}
