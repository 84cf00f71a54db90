//! The stored form of segments. The executor's tests compare queries over them with queries over documents.

use crate::limits::{NAME_BYTES_MAX, NAMED_PATHS_MAX, PATH_DEPTH_MAX, PATHS_MAX};
use crate::packing::{pack, unpack};
use crate::{ColumnWriter, EncodedParts, MergeSource, Segment, are_equal};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_xdm::ParseOptions;
use proptest::prelude::*;

fn shred(text: &str, writer: &mut ColumnWriter) {
    let document = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
    document.blocks.iter().for_each(|block| decode_block(block, writer).unwrap());
    writer.add();
}

/// An element with so many children of different names.
fn wide(name: &str, prefix: &str, children: usize) -> String {
    format!(
        "<{name}>{}</{name}>",
        String::from_iter((0..children).map(|key| format!("<{prefix}{key}>{key}</{prefix}{key}>")))
    )
}

fn shredded(documents: &[&str]) -> EncodedParts {
    let mut writer = ColumnWriter::default();
    documents.iter().for_each(|text| shred(text, &mut writer));
    writer.finish()
}

#[test]
fn the_format_is_stable() {
    let documents = ["<o><t>7</t></o>", "<o><t>5</t><t>7</t></o>"];
    assert_eq!(shredded(&[]).0[&[3, 0, 0]], [0, 0, 0], "a segment without paths has no extension");
    let parts = shredded(&documents);
    let expected: [([u8; 3], &[u8]); 6] = [
        ([0, 0, 1], &[1, 1, b'7', 1, 3, 1, 0]),
        ([0, 0, 2], &[2, 2, b'5', b'7', 1, 1, 0, 0, 2, 1, 2]),
        ([1, 0, 1], &[0, 0]),
        ([1, 0, 2], &[1, 1, 2]),
        ([2, 0, 2], &[0, 1, 0]),
        ([3, 0, 0], &[2, 0, 0, 128, 0, 6, 0, 2, 1, b'o', 4, 1, 3, 1, b't']),
    ];
    assert_eq!(parts.0, expected.map(|(key, bytes)| (key, bytes.to_vec())).into());
    // Number n of a block is in lane n mod 4.
    let packed = pack(Writer::new(), &[9, 10, 9, 9].repeat(32)).finish();
    assert_eq!(packed, [9, 16, 0, 0, 0, 0, 255, 255, 255, 255, 0, 0, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn an_irregular_document_leaves_no_trace_in_the_columns() {
    let deep = "<o>".repeat(PATH_DEPTH_MAX + 1) + &"</o>".repeat(PATH_DEPTH_MAX + 1);
    let long = format!("<o xmlns='{}'/>", "u".repeat(NAME_BYTES_MAX));
    let regular = ["<o><t>1</t></o>", "<o><k7 a='b'/></o>"];
    let parts = shredded(&[&deep, regular[0], &deep, &long, regular[1]]);
    let segment = Segment::open(&parts, 5).unwrap();
    assert_eq!(Vec::from_iter(segment.irregular().ones()), [0, 2, 3]);
    assert_eq!(segment.paths.all.len(), 5);
    assert!(are_equal(&segment, &[1, 4], &Segment::open(&shredded(&regular), 2).unwrap()));
}

#[test]
fn a_comparison_finds_other_values_names_and_structure() {
    let documents = [
        "<o><a/><b>1</b></o>",
        "<o><a/><b>2</b></o>",
        "<o><b>1</b><a/></o>",
        "<o a=''><b>1</b></o>",
        "<o><a><b>1</b></a></o>",
    ];
    let (all, first) = (shredded(&documents), shredded(&documents[..1]));
    let is_first = |number| are_equal(&Segment::open(&all, 5).unwrap(), &[number], &Segment::open(&first, 1).unwrap());
    assert_eq!([0, 1, 2, 3, 4].map(is_first), [true, false, false, false, false]);
}

#[test]
fn a_merge_refuses_a_document_whose_paths_do_not_fit() {
    let parts = shredded(&["<a><new/></a>", "<a><k7/></a>"]);
    let segment = Segment::open(&parts, 2).unwrap();
    let mut source = MergeSource::new(&segment).unwrap();
    let mut writer = ColumnWriter::default();
    let full = wide("a", "k", PATHS_MAX);
    shred(&full, &mut writer);
    assert_eq!([0, 1].map(|document| source.copy(document, &mut writer)), [false, true]);
    assert_eq!(writer.finish().0, shredded(&[&full, "<a><k7/></a>"]).0);
}

#[test]
fn wide_elements_leave_paths_for_the_rest() {
    let all = String::from_iter(["a", "b", "c", "d"].map(|name| wide(name, "k", PATHS_MAX)));
    let parts = shredded(&[&format!("<o>{all}</o>"), "<p><v>1</v></p>"]);
    let segment = Segment::open(&parts, 2).unwrap();
    assert!(segment.irregular().is_clear() && segment.paths.all.len() < NAMED_PATHS_MAX);
    assert_eq!(segment.paths.shown(segment.paths.all.len() as u32 - 1), "/p/v");
}

#[test]
fn a_wildcard_keeps_the_names_of_its_rows_through_a_merge() {
    let late = ["<o><x><y>1</y></x><k7/></o>", "<o><z><y>1</y></z><k7/></o>"];
    let parts = shredded(&[&wide("o", "k", PATHS_MAX), late[0], late[1]]);
    let segment = Segment::open(&parts, 3).unwrap();
    let mut source = MergeSource::new(&segment).unwrap();
    let mut writer = ColumnWriter::default();
    assert!(source.copy(1, &mut writer) && source.copy(2, &mut writer));
    let (merged, named) = (writer.finish(), shredded(&late));
    let is_like = |documents: &[u32]| {
        are_equal(&Segment::open(&merged, 2).unwrap(), documents, &Segment::open(&named, 2).unwrap())
    };
    assert_eq!([is_like(&[0, 1]), is_like(&[1, 0])], [true, false]);
}

#[test]
fn nested_mixed_content_is_not_stored_at_every_level() {
    let nested = |number: usize| format!("{}{number:066}{}", "<a>x".repeat(60), "</a>".repeat(60));
    let text = format!("<r>{}</r>", String::from_iter((0..200).map(nested)));
    assert!(shredded(&[&text]).0.values().map(Vec::len).sum::<usize>() < text.len());
}

fn document() -> impl Strategy<Value = String> {
    let content = "|1|é|x{130}|<!---->".prop_recursive(4, 24, 4, |inner| {
        ("a|b|p:a", "| k='[12]'", prop::collection::vec(inner, 0..4))
            .prop_map(|(name, attribute, children)| format!("<{name}{attribute}>{}</{name}>", children.concat()))
    });
    prop_oneof![
        4 => content.prop_map(|content| format!("<o xmlns:p='u'>{content}</o>")),
        1 => r#"\{"[ab]": (1|"1"|null|\[1, \{"a": 2\}\])\}"#,
    ]
}

proptest! {
    #[test]
    fn a_merge_equals_a_build_from_the_documents(
        documents in prop::collection::vec((document(), 0..3_usize, prop::bool::weighted(0.8)), 0..40),
    ) {
        let texts = [0, 1].map(|source| Vec::from_iter(documents.iter().filter(|one| one.1 == source).map(|one| &*one.0)));
        let parts = texts.each_ref().map(|texts| shredded(texts));
        let segments = [0, 1].map(|source| Segment::open(&parts[source], texts[source].len() as u32).unwrap());
        let mut sources = segments.each_ref().map(|segment| MergeSource::new(segment).unwrap());
        let mut numbers = [0; 3];
        let mut writer = ColumnWriter::default();
        let mut kept = Vec::new();
        for (text, source, is_kept) in &documents {
            if *is_kept {
                kept.push(text.as_str());
                match sources.get_mut(*source) {
                    Some(segment) => prop_assert!(segment.copy(numbers[*source], &mut writer)),
                    None => shred(text, &mut writer),
                }
            }
            numbers[*source] += 1;
        }
        let parts = [writer.finish(), shredded(&kept)];
        let [merged, built] = parts.each_ref().map(|parts| Segment::open(parts, kept.len() as u32).unwrap());
        prop_assert!(are_equal(&merged, &Vec::from_iter(0..kept.len() as u32), &built));
        prop_assert_eq!(merged.paths.all.len(), built.paths.all.len());
    }

    #[test]
    fn packed_numbers_are_read_back(numbers in prop::collection::vec(any::<u32>(), 0..400), shift in 0..32) {
        let numbers: Vec<u32> = numbers.into_iter().map(|number| number >> shift).collect();
        let packed = pack(Writer::new(), &numbers).finish();
        prop_assert_eq!(unpack(&mut Reader::new("test", &packed), numbers.len() as u32), Ok(numbers));
    }

    #[test]
    fn a_changed_part_never_panics_and_a_cut_one_is_noticed(part: prop::sample::Index, at: prop::sample::Index, byte: u8) {
        let intact = shredded(&["<o k='é'><t>7</t><t>ü</t></o>", "{\"n\": [1, null]}"].repeat(70));
        let key = *intact.0.keys().nth(part.index(intact.0.len())).unwrap();
        let at = at.index(intact.0[&key].len());
        let is_intact = |parts: &EncodedParts| {
            let fresh = Segment::open(&intact, 140).unwrap();
            Segment::open(parts, 140).is_ok_and(|stored| are_equal(&stored, &Vec::from_iter(0..140), &fresh))
        };
        let mut parts = intact.clone();
        parts.0.get_mut(&key).unwrap()[at] = byte;
        prop_assert!(is_intact(&parts) || parts.0 != intact.0);
        parts.0.get_mut(&key).unwrap().truncate(at);
        prop_assert!(!is_intact(&parts));
    }
}
