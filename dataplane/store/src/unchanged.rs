//! Finds the blocks that an update leaves as they are, so that only the others are written.
//!
//! ```text
//!  before   │ block 0 │ block 1 │ block 2 │ block 3 │
//!  events     ─────────────────── ──x──+++── ─────────     x changed, + inserted
//!  after    │ block 0 │   = 1   │ new  │ new │  = 3   │
//! ```
//!
//! An insertion shifts everything behind it, so that a fresh encoding has other blocks from there on. Therefore events are compared,
//! and not blocks: where the next events are those of an old block, that block is taken. Hashes only say which block to try.

use crate::document::EncodedDocument;
use crate::encode::{Encoder, Tag, read_event};
use crate::kv::KvError;
use crate::name_table::read_names;
use crate::references::BlockReferences;
use crate::{block, doctype};
use phoenixmldb_xdm::{QName, Str};
use std::collections::{HashMap, VecDeque};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The beginning of a block by which it is looked for: so many events, or fewer with so many bytes of values.
const HEAD_EVENTS: usize = 32;
const HEAD_BYTES: usize = 256;

/// Blocks that are compared in vain, for each block of the document. Beyond that the document repeats itself so much that the search
/// would take longer than writing it.
const MISSES_PER_BLOCK: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
struct Event<'a> {
    hash: u64,
    tag: Tag,
    /// Its number in [`Names`].
    name: Option<usize>,
    values: &'a [u8],
}

/// The names of both versions, as [`read_names`] gives them.
#[derive(Default)]
struct Names {
    all: Vec<(QName, bool)>,
    /// Names that differ only in their prefixes are equal, but are written otherwise.
    numbers: HashMap<(Str, QName, bool), usize>,
}

impl Names {
    fn number(&mut self, (name, refers): (QName, bool)) -> usize {
        *self.numbers.entry((name.prefix.clone(), name.clone(), refers)).or_insert_with(|| {
            self.all.push((name, refers));
            self.all.len() - 1
        })
    }

    /// The first events of a block.
    fn events<'a>(&mut self, block: &'a [u8], events_max: usize) -> Result<Vec<Event<'a>>, KvError> {
        let mut reader = block::decode(block)?;
        let numbers: Vec<usize> = read_names(&mut reader)?.iter().map(|name| self.number(name.clone())).collect();
        let mut events = Vec::new();
        while !reader.is_empty() && events.len() < events_max {
            let (tag, name, values) = read_event(&mut reader, &numbers)?;
            let name = name.copied();
            let hash = xxh3_64_with_seed(values, (name.unwrap_or(0) as u64) << 8 | tag as u64);
            events.push(Event { hash, tag, name, values });
        }
        Ok(events)
    }
}

fn hash_of_head<'a: 'b, 'b>(events: impl Iterator<Item = &'b Event<'a>>) -> u64 {
    let (mut hash, mut bytes) = (0u64, 0);
    for event in events.take(HEAD_EVENTS) {
        (hash, bytes) = (hash.wrapping_mul(31).wrapping_add(event.hash), bytes + event.values.len());
        if bytes >= HEAD_BYTES {
            break;
        }
    }
    hash
}

/// The events of the new version that have no block yet.
struct Ahead<'a> {
    events: VecDeque<Event<'a>>,
    blocks: std::slice::Iter<'a, Vec<u8>>,
}

impl Ahead<'_> {
    /// Reads on until so many events are here, or all.
    fn fill(&mut self, events: usize, names: &mut Names) -> Result<(), KvError> {
        while self.events.len() < events
            && let Some(block) = self.blocks.next()
        {
            self.events.extend(names.events(block, usize::MAX)?);
        }
        Ok(())
    }

    /// Takes the next events if they are those of a block.
    fn take(&mut self, block: &[u8], names: &mut Names) -> Result<bool, KvError> {
        let wanted = names.events(block, usize::MAX)?;
        self.fill(wanted.len(), names)?;
        let is_equal = !wanted.is_empty() && self.events.iter().take(wanted.len()).eq(&wanted);
        if is_equal {
            self.events.drain(..wanted.len());
        }
        Ok(is_equal)
    }
}

/// The same content as `new`, in blocks of `old` wherever they fit. Those that the shard has are only referred to. Both documents
/// have to be whole.
pub fn reuse_blocks(new: EncodedDocument, old: &EncodedDocument) -> Result<EncodedDocument, KvError> {
    let Some(source) = old.references.as_ref().map(|references| references.source) else { return Ok(new) };
    let ((content, declaration), (known, _)) = (doctype::split(&new.blocks), doctype::split(&old.blocks));
    let mut names = Names::default();
    let mut by_head: HashMap<u64, Vec<usize>> = HashMap::new();
    for (at, block) in known.iter().enumerate() {
        by_head.entry(hash_of_head(names.events(block, HEAD_EVENTS)?.iter())).or_default().push(at);
    }
    let mut ahead = Ahead { events: VecDeque::new(), blocks: content.iter() };
    let (mut blocks, mut places, mut changed) = (Vec::new(), Vec::new(), Encoder::default());
    // The old block behind the last one that was taken, and whether no other event has come since.
    let (mut next, mut is_in_step) = (0, true);
    let mut misses_left = MISSES_PER_BLOCK * known.len();
    loop {
        ahead.fill(HEAD_EVENTS, &mut names)?;
        let Some(&first) = ahead.events.front() else { break };
        let mut found = None;
        if is_in_step && next < known.len() && ahead.take(&known[next], &mut names)? {
            found = Some(next);
        } else if misses_left > 0
            && let Some(alike) = by_head.get(&hash_of_head(ahead.events.iter()))
        {
            // Most updates keep the order of what they leave.
            let at = *alike.get(alike.partition_point(|at| *at < next + usize::from(is_in_step))).unwrap_or(&alike[0]);
            found = ahead.take(&known[at], &mut names)?.then_some(at);
            misses_left -= usize::from(found.is_none());
        }
        is_in_step = found.is_some();
        let Some(at) = found else {
            changed.copy_event(first.tag, first.name.map(|name| &names.all[name]), first.values);
            ahead.events.pop_front();
            continue;
        };
        blocks.extend(changed.take_blocks());
        places.resize(blocks.len(), None);
        let place = old.referred_place(at).filter(|_| !blocks.is_empty());
        blocks.push(if place.is_some() { Vec::new() } else { known[at].clone() });
        places.push(place);
        next = at + 1;
    }
    if places.iter().all(Option::is_none) {
        return Ok(new);
    }
    blocks.extend(changed.take_blocks());
    blocks.extend_from_slice(declaration);
    places.resize(blocks.len(), None);
    Ok(EncodedDocument { blocks, references: Some(BlockReferences { source, places }), ..new })
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::Timestamp;
    use phoenixmldb_xdm::ParseOptions;

    fn encode(text: &str) -> EncodedDocument {
        EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap()
    }

    /// How many blocks the update of one text to another writes. Checks that the result is the other one.
    fn written(before: &str, after: &str) -> usize {
        let (old, new) = (encode(before).referring_to(Timestamp(7)), encode(after));
        let mut reused = EncodedDocument::from_bytes(&reuse_blocks(new.clone(), &old).unwrap().to_bytes()).unwrap();
        let written = reused.blocks.iter().filter(|block| !block.is_empty()).count();
        for block in 0..reused.blocks.len() {
            if let Some(place) = reused.referred_place(block) {
                reused.blocks[block] = old.blocks[place as usize].clone();
            }
        }
        assert!(reused.to_text().unwrap() == new.to_text().unwrap(), "the text differs");
        assert_eq!(reused.to_tree(None).unwrap().idrefs(), new.to_tree(None).unwrap().idrefs());
        assert_eq!((reused.nodes, reused.content_hash), (new.nodes, new.content_hash));
        written
    }

    #[test]
    fn an_update_writes_the_blocks_that_it_touches() {
        let items: String =
            (0..20_000).map(|n| format!("<p:i id='i{n}' to='i{}'><v>{n}</v><?t d?></p:i>", n / 2)).collect();
        let declared = "<!DOCTYPE r [<!ATTLIST p:i id ID #IMPLIED to IDREF #IMPLIED>]>";
        let text = format!("{declared}<r xmlns:p='u' xmlns:q='u'>{items}</r>");
        assert!(encode(&text).blocks.len() > 30);
        let inserted = format!("<v>9000</v>{}", "<new/>".repeat(300));
        let (from, to) = (text.find("<p:i id='i3000'").unwrap(), text.find("<p:i id='i12000'").unwrap());
        // The first block and the declaration are always written.
        for (what, after, blocks) in [
            ("nothing", text.clone(), 2..=2),
            ("a value", text.replace("<v>9000</v>", "<v>a longer one</v>"), 3..=4),
            ("an insertion", text.replace("<v>9000</v>", &inserted), 3..=4),
            ("two places", text.replace("<v>9000</v>", &inserted).replace("<v>15000</v>", ""), 4..=6),
            ("a long deletion", [&text[..from], &text[to..]].concat(), 3..=4),
            ("an element at the end", text.replace("</r>", "<last/></r>"), 3..=4),
            ("only prefixes", text.replace("p:i", "q:i"), 30..=99),
        ] {
            let written = written(&text, &after);
            assert!(blocks.contains(&written), "{what}: {written}");
        }
    }

    #[test]
    fn long_texts_repetitions_and_json_are_reused_too() {
        let long: String = (0..50_000).map(|n| format!("{n} ")).collect();
        assert!(written(&format!("<r><a/><t>{long}</t></r>"), &format!("<r><a/><b/><t>{long}</t></r>")) <= 3);
        let same = "<a>x</a>".repeat(50_000);
        assert!(written(&format!("<r>{same}</r>"), &format!("<r><b/>{same}</r>")) <= 3);
        let json = format!("[{}0]", (0..20_000).map(|n| format!("{{\"n\":{n}}},")).collect::<String>());
        assert!(written(&json, &json.replace(":9000}", ":9000,\"m\":null}")) <= 3);
    }
}
