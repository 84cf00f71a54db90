//! A segment gives back what was written, and an update is applied once.

use super::IndexKeys;
use super::journal::{self, Journal};
use super::manifest::{Manifest, Segment, Window};
use super::reader::SegmentReader;
use super::texts::{PathStep, ROOT_PATH, Texts};
use super::update::SegmentUpdate;
use super::writer::SegmentWriter;
use crate::codec::{Reader, Writer};
use crate::memory::{MemoryKv, change};
use crate::{Kv, block};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, ShardId};
use phoenixmldb_xdm::QName;
use proptest::prelude::*;
use std::collections::BTreeSet;

fn keys() -> IndexKeys {
    IndexKeys::new(ShardId(1), ContainerId(2), IndexKey(3))
}

fn name(number: usize) -> DocumentName {
    DocumentName::parse(&format!("d{number:04}")).unwrap()
}

/// Document `n` has the name `2n`.
fn first_update(documents: &[Vec<Vec<String>>]) -> SegmentUpdate {
    let mut writer = SegmentWriter::default();
    for (number, texts) in documents.iter().enumerate() {
        for (row, words) in (1..).zip(texts) {
            let step =
                PathStep { parent: ROOT_PATH, is_attribute: false, name: QName::new("", "u", format!("e{row}")) };
            let path = writer.path(step);
            writer.begin_text(&name(2 * number), path, &[0, 200 * row]);
            for word in words {
                writer.add_term(word);
                writer.end_word();
            }
        }
    }
    let segment = Segment {
        id: 1,
        documents: writer.documents(),
        removed: 0,
        inexact: 0,
        fill_ppm: 7,
        format: Default::default(),
    };
    let window = Some(Window { end: 9, after: name(1) });
    SegmentUpdate {
        container: ContainerId(2),
        index: IndexKey(3),
        manifest: Manifest { revision: 1, window, segments: vec![segment], ..Manifest::default() },
        parts: writer.finish(),
        removed: Vec::new(),
        journal_start: 1,
        completes_build: true,
    }
}

#[test]
fn an_update_applies_once_and_a_dropped_segment_leaves_nothing() {
    let kv = MemoryKv::default();
    let mut journal = Journal::default();
    change(&kv, |overlay| (0..2).for_each(|number| journal.append(overlay, &keys(), &name(number))));
    let first = first_update(&[vec![vec!["word".to_owned()]]]);
    let mut apply =
        |update: &SegmentUpdate| change(&kv, |overlay| update.apply(overlay, &keys(), &mut journal)).unwrap();
    assert_eq!([apply(&first), apply(&first)], [true, false]);
    assert_eq!(journal::names(&*kv.snapshot(), &keys(), 0..2).unwrap(), [name(1)].into());
    let manifest = Manifest { revision: 2, ..Manifest::default() };
    assert!(apply(&SegmentUpdate { manifest, parts: Vec::new(), journal_start: u64::MAX, ..first }));
    assert_eq!(kv.dump().len(), 1, "the manifest");
    assert_eq!(journal, Journal { start: 2, end: 2 });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// The largest cases have several pages of documents and several blocks of terms.
    #[test]
    fn a_segment_has_the_positions_and_names_that_were_written(
        documents in prop::collection::vec(prop::collection::vec(prop::collection::vec("a|[a-m]{1,3}", 0..20), 1..3), 1..300),
        (first, last) in ("[a-m]{0,2}", "[a-m]{1,2}"),
        changed in prop::collection::btree_set(0usize..620, 0..9),
    ) {
        let update = first_update(&documents);
        let encoded = update.write(Writer::new()).finish();
        prop_assert_eq!(&SegmentUpdate::read(&mut Reader::new("test", &encoded)).unwrap(), &update);
        let kv = MemoryKv::default();
        let keys = keys();
        change(&kv, |overlay| update.apply(overlay, &keys, &mut Journal::default())).unwrap();
        let view = kv.snapshot();
        let mut reader = SegmentReader::new(&*view, &keys);
        let segment = &update.manifest.segments[0];

        let words = (0u32..).zip(documents.iter().flatten().flatten());
        let expected: Vec<u32> = words.filter(|(_, word)| (&first..=&last).contains(word)).map(|(at, _)| at).collect();
        let mut found = reader.occurrences(segment, &first..=&last).unwrap();
        found.sort_unstable();
        prop_assert_eq!(found, expected);

        let having = (0..documents.len()).filter(|number| documents[*number].concat().contains(&last));
        let found = Vec::from_iter(reader.documents_with(segment, &[&*last..=&*last]).unwrap().members());
        prop_assert_eq!(reader.names(segment, &found).unwrap(), Vec::from_iter(having.map(|number| name(2 * number))));

        let names: BTreeSet<DocumentName> = changed.iter().copied().map(name).collect();
        let stored = changed.iter().filter(|number| *number % 2 == 0).map(|number| *number as u32 / 2);
        prop_assert!(reader.removed(segment, &names).unwrap().members().eq(stored.filter(|number| *number < segment.documents)));

        let mut ancestries = Vec::new();
        reader.each_document(segment, &[0], |document| document.ancestries().map(|all| ancestries = all)).unwrap();
        prop_assert_eq!(ancestries, &[vec![0, 200], vec![0, 400]][..documents[0].len()]);
    }

    #[test]
    fn a_table_of_texts_is_consistent_or_rejected(payload in prop::collection::vec(0u8..4, 0..12)) {
        if let Ok(texts) = Texts::decode(&block::encode(&payload)) {
            prop_assert_eq!(texts.starts.len(), texts.paths.len() + 1);
            prop_assert!(texts.paths.iter().all(|path| *path as usize <= texts.steps.len()));
        }
    }
}
