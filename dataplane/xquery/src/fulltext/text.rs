//! A text that is being searched, split into words.

use super::language::Language;
use super::words::{Form, stems, word_ranges};
use hashbrown::HashMap;
use phoenixmldb_xdm::QueryBudget;
use phoenixmldb_xdm::error::Result;
use std::borrow::Cow;
use std::ops::Range;
use std::rc::Rc;

/// The positions of the first and the last word of an occurrence.
pub(super) type Span = (usize, usize);

/// Equal words share theirs. Stemming each occurrence would take half the time of highlighting an article.
type Stems = Rc<[String]>;

struct Entry<'a> {
    bytes: Range<usize>,
    key: Cow<'a, str>,
}

/// One word of a text.
pub(super) struct Token<'a> {
    pub(super) written: &'a str,
    /// In the default form.
    pub(super) key: &'a str,
    /// Empty unless the search stems.
    pub(super) stems: &'a [String],
    /// A single period separates it from the previous word.
    pub(super) follows_period: bool,
}

impl<'a> Token<'a> {
    pub(super) fn in_form(&self, form: Form) -> Cow<'a, str> {
        if form == Form::default() { Cow::from(self.key) } else { form.of(self.written) }
    }
}

/// The words take many times the memory of the text, which the query retains until the search ends.
pub(super) struct Text<'a> {
    source: &'a str,
    words: Vec<Entry<'a>>,
    /// The stems of each word, for the languages that were asked for.
    stems: Vec<(Language, Vec<Stems>)>,
    pub(super) budget: &'a QueryBudget,
    retained_bytes: u64,
}

impl<'a> Text<'a> {
    pub(super) fn new(source: &'a str, budget: &'a QueryBudget) -> Result<Self> {
        let mut this = Self { source, words: Vec::new(), stems: Vec::new(), budget, retained_bytes: 0 };
        // For the keys that differ from their words.
        this.retain(source.len())?;
        for bytes in word_ranges(source) {
            if this.words.len() == this.words.capacity() {
                let more = this.words.len().max(16);
                this.retain(more * size_of::<Entry<'_>>())?;
                this.words.reserve_exact(more);
            }
            this.words.push(Entry { key: Form::default().of(&source[bytes.clone()]), bytes });
        }
        budget.charge(this.words.len() as u64)?;
        Ok(this)
    }

    fn retain(&mut self, bytes: usize) -> Result<()> {
        self.budget.retain(bytes as u64)?;
        self.retained_bytes += bytes as u64;
        Ok(())
    }

    pub(super) fn word_count(&self) -> usize {
        self.words.len()
    }

    /// Stems all words, unless that has been done. Returns the `stems_at` for [`Self::token`].
    pub(super) fn stem(&mut self, language: Language) -> Result<usize> {
        if let Some(at) = self.stems.iter().position(|(known, _)| *known == language) {
            return Ok(at);
        }
        self.budget.charge(self.words.len() as u64)?;
        self.retain(self.source.len() + self.words.len() * size_of::<Stems>())?;
        let mut known: HashMap<&str, Stems> = HashMap::new();
        let mut all = Vec::with_capacity(self.words.len());
        for position in 0..self.words.len() {
            let word = &self.source[self.words[position].bytes.clone()];
            if !known.contains_key(word) {
                self.retain(2 * size_of::<(&str, Stems)>() + size_of::<String>())?;
            }
            all.push(known.entry(word).or_insert_with(|| stems(language, word).into()).clone());
        }
        self.stems.push((language, all));
        Ok(self.stems.len() - 1)
    }

    pub(super) fn token(&self, position: usize, stems_at: Option<usize>) -> Token<'_> {
        let Entry { bytes, key } = &self.words[position];
        let previous_end = position.checked_sub(1).map(|previous| self.words[previous].bytes.end);
        Token {
            written: &self.source[bytes.clone()],
            key,
            stems: stems_at.map(|at| &*self.stems[at].1[position]).unwrap_or_default(),
            follows_period: previous_end.is_some_and(|end| self.source.as_bytes()[end..bytes.start] == *b"."),
        }
    }

    /// The bytes from the first to the last word of a span.
    pub(super) fn bytes_of(&self, (first, last): Span) -> Range<usize> {
        self.words[first].bytes.start..self.words[last].bytes.end
    }
}

impl Drop for Text<'_> {
    fn drop(&mut self) {
        self.budget.release(self.retained_bytes);
    }
}
