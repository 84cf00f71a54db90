//! Summaries agree with a count over the documents, however these are divided and merged, and stay small.

use crate::limits::{COUNTED_VALUES_MAX, DEPTH_MAX, NAME_BYTES_MAX, NAMES_MAX, PATHS_MAX};
use crate::{Collector, Description, PathDescription, Structure};
use phoenixmldb_xdm::json::{is_json, parse_json_into};
use phoenixmldb_xdm::{ParseOptions, parse_into};
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::{BTreeMap, BTreeSet};

fn summary(documents: &[impl AsRef<str>]) -> Structure {
    let mut collector = Collector::default();
    for text in documents.iter().map(|text| text.as_ref().as_bytes()) {
        if is_json(text) {
            parse_json_into(text, &mut collector).unwrap();
        } else {
            parse_into(text, &ParseOptions::default(), &mut collector).unwrap();
        }
    }
    Structure::from_bytes(&collector.finish().to_bytes()).unwrap()
}

fn describe(documents: &[impl AsRef<str>]) -> Description {
    summary(documents).describe(&BTreeMap::new())
}

fn merged(parts: impl Iterator<Item = Structure>) -> Description {
    let mut all = Structure::default();
    parts.for_each(|part| all.merge(part));
    all.describe(&BTreeMap::new())
}

fn at<'a>(description: &'a Description, path: &str) -> &'a PathDescription {
    description.paths.iter().find(|found| found.path == path).unwrap_or_else(|| panic!("no {path}"))
}

fn object(members: impl Iterator<Item = String>) -> String {
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

#[derive(Clone, Debug)]
struct Element {
    name: String,
    text: String,
    children: Vec<Element>,
}

impl Element {
    fn xml(&self) -> String {
        format!("<{0}>{1}{2}</{0}>", self.name, self.text, String::from_iter(self.children.iter().map(Self::xml)))
    }

    fn select(&self, steps: &[&str]) -> Vec<&Self> {
        let Some((step, rest)) = steps.split_first() else { return vec![self] };
        let children = self.children.iter().filter(|child| *step == "*" || child.name == *step);
        children.flat_map(|child| child.select(rest)).collect()
    }
}

fn element() -> impl Strategy<Value = Element> {
    let name = || select(&["a", "b", "c"][..]).prop_map(str::to_owned);
    let text = prop_oneof![
        select(&["", " ", "x", "true", "2024-02-29", "1999-01-01T10:00:00Z", "1e30"][..]).prop_map(str::to_owned),
        (-5_000..5_000_i32).prop_map(|number| number.to_string()),
        (-50.0..50.0).prop_map(|number: f64| format!("{number:.2}")),
    ];
    let leaf = (name(), text).prop_map(|(name, text)| Element { name, text, children: Vec::new() });
    // Two of these under one path may or may not exceed the limit on names.
    let wide = (name(), 0..NAMES_MAX, leaf.clone()).prop_map(|(name, first, leaf)| {
        let keys = first..first + NAMES_MAX * 3 / 4;
        let member = |key| Element { name: format!("k{key}"), text: String::new(), children: vec![leaf.clone()] };
        Element { name, text: String::new(), children: keys.map(member).collect() }
    });
    prop_oneof![12 => leaf, 1 => wide].prop_recursive(2, 12, 4, move |inner| {
        (name(), prop::collection::vec(inner, 0..4)).prop_map(|(name, children)| Element {
            name,
            text: String::new(),
            children,
        })
    })
}

fn without_estimates(mut description: Description) -> Description {
    for path in &mut description.paths {
        path.documents *= u64::from(!path.has_estimated_documents);
        for ranking in path.names.iter_mut().chain([&mut path.values]).filter(|ranking| ranking.is_estimate) {
            ranking.top.clear();
        }
    }
    description
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn exact_figures_do_not_depend_on_the_order_of_merging(
        (texts, shuffled) in prop::collection::vec(element().prop_map(|root| root.xml()), 0..10)
            .prop_flat_map(|texts| (Just(texts.clone()), Just(texts).prop_shuffle())),
        size in 1..4_usize,
    ) {
        let in_parts = merged(shuffled.chunks(size).map(summary));
        prop_assert_eq!(without_estimates(in_parts), without_estimates(describe(&texts)));
    }

    #[test]
    fn figures_equal_a_count_over_the_documents(roots in prop::collection::vec(element(), 1..10)) {
        let description = merged(roots.chunks(3).map(|roots| summary(&Vec::from_iter(roots.iter().map(Element::xml)))));
        let elements = roots.iter().map(|root| root.xml().matches("</").count() as u64).sum::<u64>();
        prop_assert_eq!(description.paths.iter().map(|path| path.count).sum::<u64>(), elements);
        let document = |root| Element { name: String::new(), text: String::new(), children: vec![root] };
        let documents = Vec::from_iter(roots.into_iter().map(document));
        for path in &description.paths {
            let steps = Vec::from_iter(path.path.split('/').skip(1));
            let (above, last) = steps.split_at(steps.len() - 1);
            let parents = documents.iter().flat_map(|document| document.select(above));
            let counts = Vec::from_iter(parents.map(|parent| parent.select(last).len() as u64));
            prop_assert_eq!(path.count, counts.iter().sum::<u64>());
            prop_assert_eq!((Some(&path.min_per_parent), Some(&path.max_per_parent)), (counts.iter().min(), counts.iter().max()));
            let having = documents.iter().filter(|document| !document.select(&steps).is_empty()).count() as u64;
            prop_assert!(path.documents == having || path.has_estimated_documents && path.documents > having);
            let nodes = documents.iter().flat_map(|document| document.select(&steps));
            let texts = Vec::from_iter(nodes.map(|node| &node.text).filter(|text| !text.trim().is_empty()));
            prop_assert_eq!(path.values.distinct, BTreeSet::from_iter(&texts).len() as u64);
            for (value, count) in &path.values.top {
                prop_assert_eq!(*count, texts.iter().filter(|text| **text == value).count() as u64);
            }
            for bucket in path.range.iter().filter(|range| range.of == "number").flat_map(|range| &range.histogram) {
                let numbers = texts.iter().filter_map(|text| text.parse::<f64>().ok());
                prop_assert_eq!(bucket.count, numbers.filter(|number| (bucket.from..bucket.to).contains(number)).count() as u64);
            }
        }
    }
}

#[test]
fn xml_values_get_the_type_that_they_can_be_cast_to() {
    let values = ["996", " 8040000 ", "-0.5", "", " ", "true", "2024-02-29", "2023-02-29", "<b/>", &"x".repeat(200)];
    let description = describe(&values.map(|value| format!("<a>{value}</a>")));
    let path = at(&description, "/a");
    let expected =
        [("string", 2), ("integer", 2), ("empty", 2), ("elements", 1), ("number", 1), ("boolean", 1), ("date", 1)];
    assert_eq!((&path.types[..], path.long_values), (&expected[..], 1));
    let range = path.range.as_ref().unwrap();
    assert_eq!((range.of, &*range.min, &*range.max), ("number", "-0.5", "8040000"));
    assert_eq!((range.histogram.len(), range.histogram[0].from, range.histogram[9].to), (10, -1e6, 9e6));
}

#[test]
fn json_values_keep_their_types() {
    let description = describe(&[r#"{"a":["1",1,1.5,1e999,true,null,"",{},[],[2],{"b":"\u0000"}]}"#, "{}", "[]"]);
    let types = |path| format!("{:?}", at(&description, path).types);
    assert_eq!([types("/map"), types("/array")], [r#"[("object", 2)]"#, r#"[("array", 1)]"#]);
    let expected = r#"[("object", 2), ("array", 2), ("number", 2), ("string", 1), ("integer", 1), ("boolean", 1), ("null", 1), ("empty", 1)]"#;
    assert_eq!(types("/map/a/_"), expected);
    assert_eq!(at(&description, "/map/a/_/b").values.top, [("\0".to_owned(), 1)]);
    assert!(description.paths.iter().all(|path| !path.is_attribute));
}

#[test]
fn paths_use_the_prefixes_of_the_container_or_the_documents() {
    let structure =
        summary(&["<TEI xmlns='urn:t' xml:id='a'><x:b xmlns:x='urn:x'/><x:c xmlns:x='urn:y'/><d xmlns=''/></TEI>"]);
    let paths = |declared: &[(&str, &str)]| {
        let declared = declared.iter().map(|(prefix, uri)| ((*prefix).to_owned(), (*uri).to_owned())).collect();
        Vec::from_iter(structure.describe(&declared).paths.into_iter().skip(1).map(|path| path.path)).join(" ")
    };
    assert_eq!(paths(&[]), "/tei:TEI/@xml:id /tei:TEI/x:b /tei:TEI/c:c /tei:TEI/d");
    assert_eq!(paths(&[("", "urn:t"), ("x", "urn:y")]), "/TEI/@xml:id /TEI/b:b /TEI/x:c /TEI/Q{}d");
}

#[test]
fn a_hundred_thousand_keys_become_one_wildcard() {
    let users =
        |part: usize| object((0..1_000).map(|key| format!(r#""u{}":{{"age":{}}}"#, part * 1_000 + key, key % 90)));
    let texts = Vec::from_iter((0..100).map(|part| format!(r#"{{"id":{part},"users":{}}}"#, users(part))));
    let description = merged(texts.chunks(30).map(summary));
    let paths = Vec::from_iter(description.paths.iter().map(|path| path.path.as_str()));
    assert_eq!(paths, ["/map", "/map/id", "/map/users", "/map/users/*", "/map/users/*/age"]);
    let wildcard = at(&description, "/map/users/*");
    assert_eq!((wildcard.count, wildcard.documents, wildcard.min_per_parent), (100_000, 100, 1_000));
    assert!(wildcard.names.as_ref().is_some_and(|names| names.is_estimate && names.distinct > 90_000));
    assert_eq!(at(&description, "/map/users/*/age").values.distinct, 90);
}

#[test]
fn a_frequent_value_is_found_among_many_rare_ones() {
    let value = |number| if number > 5_000 && number % 10 == 0 { "late".to_owned() } else { format!("v{number}") };
    let texts = Vec::from_iter((0..10_000).map(|number| format!("<a>{}</a>", value(number))));
    let values = merged(texts.chunks(3_000).map(summary)).paths.remove(0).values;
    assert!(values.is_estimate && values.distinct.abs_diff(9_502) < 900, "{values:?}");
    assert!(values.top[0].0 == "late" && (400..=499).contains(&values.top[0].1), "{values:?}");
    assert!(!describe(&texts[..COUNTED_VALUES_MAX]).paths[0].values.is_estimate);
}

#[test]
fn a_document_of_any_shape_has_a_bounded_description() {
    let level = |value: &str| object((0..30).map(|key| format!(r#""k{key}":{value}"#)));
    let bushy = describe(&[level(&level(&level("1")))]);
    assert!(bushy.paths.len() <= PATHS_MAX);
    assert!(bushy.paths.iter().all(|path| path.count == 1 && path.is_truncated == (path.depth == 3)));

    let deep = describe(&["<a>".repeat(200) + &"</a>".repeat(200)]);
    assert!(deep.paths.len() == DEPTH_MAX && deep.paths[DEPTH_MAX - 1].is_truncated);

    let long = describe(&[format!("<a><b/><{}/></a>", "n".repeat(NAME_BYTES_MAX + 1))]);
    assert_eq!((long.paths.len(), at(&long, "/a/*").max_per_parent), (2, 2));
}

#[test]
fn bytes_that_are_cut_off_are_rejected() {
    let bytes = summary(&["<a b='1'>2</a>"]).to_bytes();
    assert!((0..bytes.len()).all(|length| Structure::from_bytes(&bytes[..length]).is_none()));
}
