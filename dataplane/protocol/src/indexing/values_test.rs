//! The postings that documents get, and the conditions that they serve.

use super::*;
use crate::indexing::indexer::{Indexer, inherit_metadata, with_postings};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::posting::Mark::{Missing, NotDecimal, Several};
use phoenixmldb_types::migrations::IndexFormat;
use phoenixmldb_types::{ContainerId, ContainerName, IndexChanges, IndexDefinition, IndexKey, Metadata};
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xquery::distribute::FragmentPlan;

pub(in crate::indexing) fn conditions(query: &str) -> Vec<Condition> {
    let fragment = query.replace("$D", "$Q{urn:phoenixmldb:fragment}documents");
    FragmentPlan::analyze(&fragment).unwrap().conditions(&[], crate::time::utc(0))
}

fn declared(key: u32, definition: &str) -> DeclaredIndex {
    DeclaredIndex::new(IndexDefinition::parse(definition).unwrap(), IndexKey(key), 1)
}

/// The entries of a document, apart from marks, in indexes with these definitions; the first one has the key 1.
fn entries(definitions: &[&str], xml: &str) -> BTreeSet<Posting> {
    let indexes = Vec::from_iter((1..).zip(definitions).map(|(key, text)| declared(key, text)));
    let document = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
    let of_texts = indexes.iter().filter(|index| index.definition.has_word_positions());
    let terms = of_texts.flat_map(|index| Indexer::of_one(index).postings(&document).unwrap().entries);
    let mut all = BTreeSet::from_iter(terms);
    all.extend(entries_in(indexes, xml));
    all.retain(|posting| {
        [Several, NotDecimal, Missing].iter().all(|mark| *posting != Posting::mark(posting.index(), *mark))
    });
    all
}

pub(in crate::indexing) fn container(version: u64, added: Vec<DeclaredIndex>) -> MapContainer {
    MapContainer {
        name: ContainerName::parse("orders").unwrap(),
        id: ContainerId(1),
        created_ms: 0,
        strip_whitespace: false,
        shard_key_path: None,
        indexes: BTreeSet::new(),
        index_changes: IndexChanges { version, added, ..IndexChanges::default() },
        placement: Default::default(),
        original_name: None,
        restored_at: None,
        name_vacated_at: None,
        name_held_during: None,
        has_scalar_keys: false,
        labels: Default::default(),
        retention: Default::default(),
        rules: Default::default(),
    }
}

fn entries_in(added: Vec<DeclaredIndex>, xml: &str) -> BTreeSet<Posting> {
    let container = container(3, added);
    let document = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
    let metadata = Some(Metadata::new([("n".to_owned(), "5".to_owned())]).unwrap());
    let document = EncodedDocument { metadata, ..document };
    let postings = Indexer::new(&container).postings(&document).unwrap();
    assert_eq!(postings.index_version, 3);
    postings.entries
}

#[test]
fn inherited_metadata_is_posted_even_if_the_indexes_have_changed() {
    let before = container(1, vec![declared(1, "a as string")]);
    let later = |key: u32, definition: &str| DeclaredIndex { since: 2, ..declared(key, definition) };
    let after = container(2, vec![declared(1, "a as string"), later(2, "metadata(n) as string"), later(3, "b")]);
    let document = EncodedDocument::from_xml(b"<a>x</a>", &ParseOptions::default()).unwrap();
    let mut document = with_postings(&before, document).unwrap();
    inherit_metadata(Some(&after), &mut document, Metadata::new([("n".to_owned(), "5".to_owned())]).unwrap());
    let entries = [Posting::text(IndexKey(1), "x"), Posting::text(IndexKey(2), "5"), Posting::any(IndexKey(3))];
    assert_eq!(
        document.postings,
        Postings { entries: entries.into(), index_version: 2, cover: None, ..Postings::default() }
    );
}

#[test]
fn postings_are_the_values_that_comparisons_see() {
    let [a, id, both] = [1, 2, 3].map(IndexKey);
    let xml = "<r id='x'><a>1<b> 2</b></a><a><a>7</a>.5 </a><a/><a>NaN</a><c id='3' xmlns='u'>9</c></r>";
    let text = |index, text| Posting::text(index, text);
    let of_a = |index| {
        let texts = ["1 2", "1", "7", "7.5 ", ".5 ", "", "NaN"].map(|value| text(index, value));
        let numbers = [1.0, 7.0, 7.5, 0.5].map(|number| Posting::number(index, number));
        texts.into_iter().chain(numbers).chain([Posting::no_number(index)])
    };
    let of_id = |index| [text(index, "x"), text(index, "3"), Posting::number(index, 3.0), Posting::no_number(index)];
    let expected: BTreeSet<Posting> = of_a(a).chain(of_id(id)).chain(of_a(both)).chain(of_id(both)).collect();
    assert_eq!(entries(&["a", "@id", "both: a, @id"], xml), expected);
    assert_eq!(entries(&[], xml), BTreeSet::new());
}

#[test]
fn a_name_without_a_namespace_stands_for_any() {
    let in_namespace = conditions("$D/Q{u}p[Q{u}name = 'Ada']");
    let answers = |index: DeclaredIndex| !indexed_conditions(&[index], &in_namespace).is_empty();
    assert!(answers(declared(1, "name")) && answers(declared(1, "/p/name")));
    assert!(!answers(declared(1, "Q{v}p/name")));
    let found = entries_in(vec![declared(1, "/p/name")], "<p xmlns='u'><name>Ada</name></p>");
    assert!(found.contains(&Posting::text(IndexKey(1), "Ada")));
}

#[test]
fn a_path_and_a_type_choose_values() {
    let xml = "<o><d>2026-05-31</d><l><d>1970-01-01</d></l><l><p paid='true'>7</p><p>x</p></l></o>";
    let number = |key, number| Posting::number(IndexKey(key), number);
    let expected = [
        number(1, 0.0),
        number(2, 0.0),
        number(2, 20_604.0 * 86_400.0),
        number(3, 7.0),
        Posting::no_number(IndexKey(3)),
        number(4, 1.0),
        number(5, 5.0),
        Posting::text(IndexKey(6), "x"),
        Posting::text(IndexKey(6), "7"),
    ];
    let definitions =
        ["l/d as date", "d as date", "/o/l/p as number", "p/@paid as boolean", "metadata(n) as number", "p as string"];
    assert_eq!(entries(&definitions, xml), expected.into());
    assert_eq!(entries(&["/d", "o/p", "l/o"], xml), BTreeSet::new());
}

#[test]
fn an_index_of_texts_has_words_and_stems() {
    let text = |key, text| Posting::text(IndexKey(key), text);
    let expected = [
        text(1, "the"),
        text(1, "elan"),
        text(1, "runs"),
        text(2, "elan"),
        text(2, "\u{1}elan"),
        text(2, "runs"),
        text(2, "\u{1}run"),
    ];
    let definitions = ["n as text", "n as text in en without stop words"];
    assert_eq!(entries(&definitions, "<a><n>The Élan runs.</n></a>"), expected.into());
}

#[test]
fn nested_text_indexes_each_have_the_words_of_their_own_node() {
    let expected =
        [(1, "ship"), (1, "ahoy"), (2, "sh"), (2, "ip")].map(|(key, word)| Posting::text(IndexKey(key), word));
    assert_eq!(entries(&["p as text", "x as text"], "<p><x><y>sh</y><z>ip</z></x> ahoy</p>"), expected.into());
}

#[test]
fn an_outdated_index_is_unused_and_matches_everything() {
    for definition in ["n", "absent as number", "(n, m)", "metadata(n)", "metadata(n) as text"] {
        let old = DeclaredIndex { format: IndexFormat::default(), since: 0, ..declared(1, definition) };
        assert_eq!(container(1, vec![old.clone()]).usable_indexes(true), [], "{definition}");
        let found = entries_in(vec![old, declared(2, "n as string")], "<a><n>x</n></a>");
        assert_eq!(found, [Posting::any(IndexKey(1)), Posting::text(IndexKey(2), "x")].into(), "{definition}");
    }
}

#[test]
fn an_index_answers_conditions_on_all_of_its_nodes_alone() {
    let answers =
        |definition: &str, query: &str| !indexed_conditions(&[declared(1, definition)], &conditions(query)).is_empty();
    for (definition, query, expected) in [
        ("price", "$D//line[price = 1]", true),
        ("line/price", "$D//line[price = 1]", true),
        ("line/price", "$D//price[. = 1]", false),
        ("/order/line/price", "$D//line[price = 1]", false),
        ("/order/line/price", "$D/order/line[price = 1]", true),
        ("order/price", "$D/order/line[price = 1]", false),
        ("price as number", "$D//line[price = 1]", true),
        ("price as number", "$D//line[price = '1']", false),
        ("price as string", "$D//line[price = 1]", false),
        ("price as string", "$D//line[price]", true),
        ("price as number", "$D//line[price]", false),
        ("date as date", "$D//order[date]", true),
        ("date as date", "$D//order[date > xs:date('2026-01-01')]", true),
        ("date as dateTime", "$D//order[date > xs:date('2026-01-01')]", false),
        ("date", "$D//order[date > xs:date('2026-01-01')]", false),
        ("@paid as boolean", "$D//order[@paid = true()]", true),
        ("metadata(s)", "$D/order[dbxml:metadata('s') = 'x']", true),
        ("s", "$D/order[dbxml:metadata('s') = 'x']", false),
        ("note as text", "$D//a[note contains text 'red']", true),
        ("note as text", "$D//a[note contains text 'red' using stemming]", false),
        ("note as text in en", "$D//a[note contains text 'red' using stemming]", true),
        ("note as text in de", "$D//a[note contains text 'red' using stemming]", false),
        ("note as text in en without stop words", "$D//a[note contains text 'the']", false),
        ("note as text in en without stop words", "$D//a[note contains text 'doing' using stemming]", false),
        ("note as text in en without stop words", "$D//a[ft:contains(note, 'red car')]", true),
        ("note as text", "$D//note[.//text() contains text 'red']", false),
        ("note as text", "$D//a[tokenize(note) = 'red']", false),
        ("@who as text", "$D//a[tokenize(@who) = '#p1']", true),
        ("@who as text", "$D//a[tokenize(@who) = '#']", false),
        ("@who", "$D//a[contains-token(@who, '#p1')]", false),
        ("@Q{http://www.w3.org/XML/1998/namespace}id", "$D/id('x')", false),
        ("note", "$D//a[note contains text 'red']", false),
        ("note as text", "$D//a[note = 'red']", false),
    ] {
        assert_eq!(answers(definition, query), expected, "{definition}: {query}");
    }
}

#[test]
fn an_index_has_text_children_and_other_namespaces() {
    for (xml, values) in [
        ("<a>x</a>", &["x"][..]),
        ("<a>x<b>y</b>z</a>", &["xyz", "x", "z"]),
        ("<a><b>y</b>z</a>", &["yz", "z"]),
        ("<a>x<!---->y<?p?>z</a>", &["xyz", "x", "y", "z"]),
        ("<r>w<a>x<a>y<b/>z</a></a></r>", &["xyz", "x", "yz", "y", "z"]),
        ("<a xmlns='u'>x</a>", &["x"]),
    ] {
        let expected: BTreeSet<Posting> = values.iter().map(|value| Posting::text(IndexKey(1), value)).collect();
        assert_eq!(entries(&["a as string"], xml), expected, "{xml}");
    }
}

#[test]
fn only_values_that_the_definition_names_count_as_unfit() {
    for (definition, xml, is_unfit) in [
        ("a as number", "<a xmlns='u'>x</a>", true),
        ("a/@d as date", "<a xmlns='u' d='x'/>", true),
        ("Q{v}a, a as number", "<a xmlns='u'>x</a>", true),
        ("Q{v}a as number", "<a xmlns='u'>x</a>", false),
        ("a as number", "<a> <b>5</b> </a>", false),
    ] {
        let found = entries_in(vec![declared(1, definition)], xml);
        assert_eq!(found.contains(&Posting::no_number(IndexKey(1))), is_unfit, "{definition}: {xml}");
        assert_eq!(found.contains(&Posting::additional_no_number(IndexKey(1))), !is_unfit, "{definition}: {xml}");
    }
}

#[test]
fn indexes_answer_text_nodes_and_wildcards() {
    for (definition, query) in
        [("a", "$D/r[a/text() = 'x']"), ("r/a", "$D/r[*:a = 1]"), ("Q{u}a", "$D/*:r[*:a/text() = 'x']")]
    {
        let answers = |index: DeclaredIndex| !indexed_conditions(&[index], &conditions(query)).is_empty();
        assert!(answers(declared(1, definition)), "{definition}: {query}");
    }
}

#[test]
fn an_index_marks_what_its_values_do_not_show() {
    for (definition, xml, expected) in [
        ("o/v", "<o><v>1.5</v></o>", &[][..]),
        ("o/v", "<other/>", &[]),
        ("o/v", "<o xmlns='u'><v>seven</v></o>", &[]),
        ("o/v", "<o><v>1</v><v>1</v></o>", &[Several]),
        ("o/v", "<o><v>1<!---->2</v></o>", &[Several]),
        ("o/v", "<o><v>1e3</v></o>", &[NotDecimal]),
        ("o/v as number", "<o><v>NaN</v></o>", &[NotDecimal]),
        ("o/v", "<o><n><v>1</v></n></o>", &[Missing]),
        ("o/v", "<o><v xmlns='u'>1</v></o>", &[Missing]),
        ("o/v", "<o><o><v>1</v></o></o>", &[Missing]),
        ("o/v", "<o><o/><v>1</v></o>", &[Missing]),
        ("o/@k", "<r><o k='1'/><o><k/></o></r>", &[Missing]),
        ("v", "<o/>", &[]),
        ("o/v as text", "<r><o/><o><v>a</v><v>b</v></o></r>", &[]),
    ] {
        let found = entries_in(vec![declared(1, definition)], xml);
        let is_marked = |mark: &_| found.contains(&Posting::mark(IndexKey(1), *mark));
        let marks: Vec<_> = [Several, NotDecimal, Missing].into_iter().filter(is_marked).collect();
        assert_eq!(marks, expected, "{definition}: {xml}");
    }
}

#[test]
fn a_document_with_too_many_values_matches_every_condition() {
    let many: String = (0..INDEXED_VALUES_MAX).map(|number| format!("<a>{number}</a>")).collect();
    assert_eq!(entries(&["a"], &format!("<r>{many}</r>")), BTreeSet::from([Posting::any(IndexKey(1))]));
}
