//! The values of a path: a sorted dictionary, and a code for each row.

use crate::filter::ValueFilter;
use crate::limits::FILTERED_ENTRIES_MIN;
use crate::packing::{damaged, pack, pack_ascending, read_u32, unpack, unpack_ascending};
use hashbrown::{DefaultHashBuilder, HashTable};
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_xdm::atomic::parse_double;
use std::hash::BuildHasher;
use std::sync::OnceLock;

/// The code of a row whose value is not stored. Any other is the number of its entry plus one.
pub(crate) const UNKNOWN: u32 = 0;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum ValueKind {
    /// Of an attribute, or of an element with at most one child, which is a text.
    Text = 0,
    JsonNumber = 1,
    JsonNull = 2,
    /// The string value of an element with markup in its text.
    Mixed = 3,
    /// The [summary](crate::long_values) of a text or of mixed content.
    Long = 4,
    JsonBoolean = 5,
    /// Its text is empty. The items are rows of the path below it.
    JsonArray = 6,
}

#[derive(Debug, Default)]
pub(crate) struct Dictionary {
    texts: String,
    ends: Vec<u32>,
    pub(crate) kinds: Vec<ValueKind>,
}

impl Dictionary {
    pub(crate) fn len(&self) -> u32 {
        self.ends.len() as u32
    }

    #[inline]
    pub(crate) fn text(&self, entry: u32) -> &str {
        let start = entry.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        &self.texts[start as usize..self.ends[entry as usize] as usize]
    }

    pub(crate) fn value(&self, entry: u32) -> (&str, ValueKind) {
        (self.text(entry), self.kinds[entry as usize])
    }

    fn push(&mut self, text: &str, kind: ValueKind) {
        self.texts.push_str(text);
        self.ends.push(self.texts.len() as u32);
        self.kinds.push(kind);
    }

    /// The first entry with a text.
    pub(crate) fn find(&self, wanted: &str) -> Option<u32> {
        Some(self.partition_point(|text| text < wanted))
            .filter(|entry| *entry < self.len() && self.text(*entry) == wanted)
    }

    /// The number of entries at the start for which a test holds.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&str) -> bool) -> u32 {
        let mut rest = 0..self.len();
        while !rest.is_empty() {
            let middle = rest.start.midpoint(rest.end);
            if is_before(self.text(middle)) { rest.start = middle + 1 } else { rest.end = middle }
        }
        rest.start
    }
}

#[derive(Debug)]
pub(crate) struct Values {
    pub(crate) dictionary: Dictionary,
    pub(crate) codes: Vec<u32>,
    pub(crate) has_unknown: bool,
    numbers: OnceLock<Vec<f64>>,
}

impl Values {
    pub(crate) fn decode(reader: &mut Reader<'_>, rows: u32) -> Result<Self, KvError> {
        let entries = Some(read_u32(reader)?).filter(|entries| *entries <= rows).ok_or_else(damaged)?;
        let texts = reader.text()?;
        let ends = unpack_ascending(reader, entries, texts.len() + 1)?;
        let kind = |kind: u32| match kind {
            0 => ValueKind::Text,
            1 => ValueKind::JsonNumber,
            2 => ValueKind::JsonNull,
            3 => ValueKind::Mixed,
            5 => ValueKind::JsonBoolean,
            6 => ValueKind::JsonArray,
            _ => ValueKind::Long,
        };
        let kinds = unpack(reader, entries)?.into_iter().map(kind).collect();
        let codes = unpack(reader, rows)?;
        let cuts_characters = !texts.is_ascii() && ends.iter().any(|end| !texts.is_char_boundary(*end as usize));
        if cuts_characters || codes.iter().copied().fold(0, u32::max) > entries {
            return Err(damaged());
        }
        let dictionary = Dictionary { texts: texts.to_owned(), ends, kinds };
        Ok(Self { dictionary, has_unknown: codes.contains(&UNKNOWN), codes, numbers: OnceLock::new() })
    }

    #[inline]
    pub(crate) fn entry(&self, row: u32) -> Option<u32> {
        self.codes[row as usize].checked_sub(1)
    }

    /// The text of a row's entry.
    pub(crate) fn text_of(&self, row: u32) -> Option<&str> {
        self.entry(row).map(|entry| self.dictionary.text(entry))
    }

    /// An entry as `fn:number` reads it.
    pub(crate) fn number(&self, entry: u32) -> f64 {
        parse_double(self.dictionary.text(entry)).unwrap_or(f64::NAN)
    }

    /// As [`Self::number`], for all entries. Later queries share the result.
    #[inline]
    pub(crate) fn numbers(&self) -> &[f64] {
        self.numbers.get_or_init(|| (0..self.dictionary.len()).map(|entry| self.number(entry)).collect())
    }

    /// Includes the numbers, whether or not they have been computed yet.
    pub(crate) fn heap_bytes(&self) -> usize {
        let entry_bytes = size_of::<u32>() + size_of::<ValueKind>() + size_of::<f64>();
        self.dictionary.texts.len() + self.dictionary.ends.len() * entry_bytes + size_of_val(&self.codes[..])
    }
}

#[derive(Default)]
pub(crate) struct ValuesWriter {
    /// In the order of first appearance.
    dictionary: Dictionary,
    entries: HashTable<u32>,
    hasher: DefaultHashBuilder,
    codes: Vec<u32>,
}

impl ValuesWriter {
    /// Adds a row, and returns by how many bytes the dictionary has grown.
    pub(crate) fn push(&mut self, value: Option<(&str, ValueKind)>) -> usize {
        let Self { dictionary, entries, hasher, codes } = self;
        let Some((text, kind)) = value else {
            codes.push(UNKNOWN);
            return 0;
        };
        let hash = hasher.hash_one(text);
        if let Some(entry) = entries.find(hash, |entry| dictionary.value(*entry) == (text, kind)) {
            codes.push(entry + 1);
            return 0;
        }
        dictionary.push(text, kind);
        entries.insert_unique(hash, dictionary.len() - 1, |entry| hasher.hash_one(dictionary.text(*entry)));
        codes.push(dictionary.len());
        text.len() + 1
    }

    /// As [`Self::push`], for a row of other values. `translated` remembers the code here of each of their entries.
    pub(crate) fn copy(&mut self, source: &Values, row: u32, translated: &mut [u32]) -> usize {
        let Some(entry) = source.entry(row) else { return self.push(None) };
        let code = &mut translated[entry as usize];
        if *code != UNKNOWN {
            self.codes.push(*code);
            return 0;
        }
        let bytes = self.push(Some(source.dictionary.value(entry)));
        *code = self.codes[self.codes.len() - 1];
        bytes
    }

    /// `None` if the dictionary is small, or does not rule out every other value.
    pub(crate) fn filter(&self) -> Option<ValueFilter> {
        let dictionary = &self.dictionary;
        let is_useful = dictionary.len() >= FILTERED_ENTRIES_MIN
            && !self.codes.contains(&UNKNOWN)
            && !dictionary
                .kinds
                .iter()
                .any(|kind| matches!(kind, ValueKind::Mixed | ValueKind::Long | ValueKind::JsonArray));
        is_useful.then(|| ValueFilter::of((0..dictionary.len()).map(|entry| dictionary.text(entry))))
    }

    /// `None` if no row has a value.
    pub(crate) fn encode(mut self) -> Option<Vec<u8>> {
        let count = Some(self.dictionary.len()).filter(|count| *count > 0)?;
        let mut order: Vec<_> = (0..count).map(|entry| (self.dictionary.value(entry), entry)).collect();
        order.sort_unstable();
        let mut sorted = Dictionary::default();
        let mut new_codes = vec![UNKNOWN; count as usize + 1];
        for ((text, kind), entry) in order {
            sorted.push(text, kind);
            new_codes[entry as usize + 1] = sorted.len();
        }
        self.codes.iter_mut().for_each(|code| *code = new_codes[*code as usize]);
        let writer = pack_ascending(Writer::new().varint(count.into()).bytes(sorted.texts.as_bytes()), &sorted.ends);
        let writer = pack(writer, &Vec::from_iter(sorted.kinds.iter().map(|kind| *kind as u32)));
        Some(pack(writer, &self.codes).finish())
    }
}
