//! Summaries agree with a count over the documents, however these are divided and merged, and stay small.

use crate::limits::{COUNTED_VALUES_MAX, DEPTH_MAX, NAME_BYTES_MAX, NAMES_MAX, PATHS_MAX};
use crate::{Collector, Description, PathDescription, Structure};
use phoenixmldb_xdm::json::{is_json, parse_json_into};
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xdm::{ParseOptions, parse_into};
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::{BTreeMap, BTreeSet};

fn summary(documents: &[impl AsRef<str>]) -> Structure {
    collected(Collector::default(), documents)
}

fn collected(mut collector: Collector, documents: &[impl AsRef<str>]) -> Structure {
    for text in documents.iter().map(|text| text.as_ref().as_bytes()) {
        if is_json(text) {
            parse_json_into(text, &mut collector).unwrap();
        } else {
            parse_into(text, &ParseOptions::default(), &mut collector).unwrap();
        }
    }
    Structure::from_bytes(&collector.finish().into_bytes()).unwrap()
}

fn describe(documents: &[impl AsRef<str>]) -> Description {
    summary(documents).describe(&BTreeMap::new())
}

fn sum(parts: impl Iterator<Item = Structure>) -> Structure {
    let mut all = Structure::default();
    parts.for_each(|part| all.merge(part));
    all
}

fn merged(parts: impl Iterator<Item = Structure>) -> Description {
    sum(parts).describe(&BTreeMap::new())
}

fn by_name(structure: Structure) -> Description {
    structure.describe_names(&BTreeMap::new(), 0)
}

fn listed(description: &Description) -> String {
    Vec::from_iter(description.paths.iter().map(|path| path.path.as_str())).join(" ")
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

/// Every nesting of five out of six names, which makes more paths than a summary has, in eight documents.
fn prose() -> Vec<String> {
    const INLINE: [&str; 6] = ["bold", "italic", "sup", "sub", "link", "math"];
    let nested = |number: usize| {
        let names = (0..5).map(|level| INLINE[number / 6_usize.pow(level) % 6]);
        names.fold("<x k='1'>7</x>".to_owned(), |inner, name| format!("<{name}>{inner}</{name}>"))
    };
    let article = |part: usize| {
        let paragraph = String::from_iter((part..6_usize.pow(5)).step_by(8).map(nested));
        let rare = if part < 3 { "<rare/>" } else { "" };
        let paragraph = paragraph.replacen("<x k='1'>7</x>", &format!("<x k='1'>7</x>{rare}"), 2);
        format!("<article><title>T</title><p>{paragraph}</p><ack><title/></ack></article>")
    };
    (0..8).map(article).collect()
}

#[test]
fn names_are_counted_exactly_although_their_paths_are_omitted() {
    let texts = prose();
    for size in [1, 3, 8] {
        let structure = sum(texts.chunks(size).map(summary));
        assert!(structure.describe(&BTreeMap::new()).paths.iter().all(|path| path.name != "rare"));
        let names = by_name(structure);
        assert!(listed(&names).starts_with("//article //title //p ") && listed(&names).ends_with(" //ack"));
        assert_eq!(names.paths.len(), 13);
        for element in names.paths.iter().filter(|path| !path.is_attribute) {
            let tags =
                |text: &String| [">", "/", " "].map(|end| text.matches(&format!("<{}{end}", element.name)).count());
            let counts = Vec::from_iter(texts.iter().map(|text| tags(text).iter().sum::<usize>() as u64));
            let having = counts.iter().filter(|count| **count > 0).count() as u64;
            assert_eq!((element.count, element.documents), (counts.iter().sum(), having), "{}", element.name);
            assert_eq!(element.parents.iter().map(|(_, count)| count).sum::<u64>(), element.count);
            assert!(!(element.has_estimated_count || element.has_estimated_documents || element.is_truncated));
        }
        assert_eq!(at(&names, "//x").values.top, [("7".to_owned(), 7_776)]);
        assert_eq!(at(&names, "//x/@k").count, 7_776);
        assert_eq!(at(&names, "//title").parents, [("ack".to_owned(), 8), ("article".to_owned(), 8)]);
        assert!(at(&names, "//bold").children.contains(&("x".to_owned(), 1_296)));
    }
    let deep = by_name(summary(&["<a>".repeat(200) + "<b c='1'/>" + &"</a>".repeat(200)]));
    assert_eq!((listed(&deep).as_str(), at(&deep, "//a").count), ("//a //b //b/@c", 200));
}

#[test]
fn many_children_of_prose_keep_their_names() {
    let level = |inner: &str| String::from_iter((0..100).map(|name| format!("<e{name}>{inner}</e{name}>")));
    let description = describe(&[format!("<p>{}</p>", level(&level("")))]);
    assert_eq!((description.paths.len(), at(&description, "/p/e99").is_truncated), (101, true));
}

#[test]
fn names_beyond_their_own_limit_are_marked_as_estimates() {
    let level = |inner: &dyn Fn(usize) -> String| String::from_iter((0..100).map(inner));
    let text = level(&|a| format!("<a{a}>{}</a{a}>", level(&|b| format!("<b{a}-{b}/>"))));
    let names = by_name(summary(&[format!("<r>{text}</r>")]));
    assert!(names.paths.len() == 101 && names.paths.iter().all(|path| path.has_estimated_count && path.is_truncated));
}

#[test]
fn a_subtree_is_described_alone() {
    let steps = vec![NameTest::Any, NameTest::Local("b".into())];
    let texts = ["<r k='1'><c/><b i='1'><c>1</c></b></r>", "<s><b><b/></b><d><b/></d></s>", "<r><c/></r>"];
    let structure = collected(Collector::within(steps), &texts);
    let mut description = structure.describe(&BTreeMap::new());
    description.remove_above(2);
    assert_eq!(listed(&description), "/r/b /r/b/@i /r/b/c /s/b /s/b/b");
    let names = structure.describe_names(&BTreeMap::new(), 2);
    let figures = Vec::from_iter(names.paths.iter().map(|path| (path.path.as_str(), path.count, path.documents)));
    assert_eq!(figures, [("//b", 3, 2), ("//b/@i", 1, 1), ("//c", 1, 1)]);
    assert_eq!(names.paths[0].parents, ["b", "r", "s"].map(|parent| (parent.to_owned(), 1)));
}

#[test]
fn optional_and_repeated_siblings_are_listed_in_document_order() {
    let texts = ["<r z='' a=''><z/><y/><x/><m/></r>", "<r><m/><b/><c/><b/></r>", "<r><z/><a/></r>", "<r><c/><a/></r>"];
    for size in [1, 4] {
        let description = merged(texts.chunks(size).map(summary));
        assert_eq!(listed(&description).replace("/r/", ""), "/r @z @a z y x m b c a");
    }
    let usual = "<r><title/><p/><fig/></r>";
    assert_eq!(listed(&describe(&[usual, usual, "<r><title/><fig/><p/></r>"])), "/r /r/title /r/p /r/fig");
}

#[test]
fn the_range_of_times_is_that_of_their_instants() {
    let times =
        ["2026-01-01T10:00:00+09:00", "2026-01-01T05:00:00Z", "2026-01-01T03:00:00-08:00", "2026-01-01T09:00:00"];
    let texts = times.map(|time| format!("<t>{time}</t>"));
    for size in [1, 2, 4] {
        let path = merged(texts.chunks(size).map(summary)).paths.remove(0);
        let range = path.range.unwrap();
        assert_eq!((&*range.min, &*range.max, path.has_mixed_offsets), (times[0], times[2], true));
    }
    assert!(!describe(&[&texts[1], &texts[3]]).paths[0].has_mixed_offsets);
}

#[test]
fn the_tree_alone_is_the_summary_of_the_previous_release() {
    let structure = summary(&["<a>".repeat(70) + &"</a>".repeat(70)]);
    let tree = postcard::to_vec(&structure).unwrap();
    assert!(structure.into_bytes().starts_with(&tree));
    let names = by_name(Structure::from_bytes(&tree).unwrap());
    assert_eq!((names.paths[0].count, names.paths[0].has_estimated_count), (DEPTH_MAX as u64, true));
}

#[test]
fn bytes_that_are_cut_off_are_rejected() {
    let structure = summary(&["<a b='1'>2</a>"]);
    let tree = postcard::to_vec(&structure).unwrap().len();
    let bytes = structure.into_bytes();
    assert!((0..bytes.len()).all(|length| Structure::from_bytes(&bytes[..length]).is_some() == (length == tree)));
}
