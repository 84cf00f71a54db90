//! BM25 (Robertson and Zaragoza, The Probabilistic Relevance Framework: BM25 and Beyond, 2009).
//!
//! The statistics are integers, so their sum does not depend on how the texts are divided among shards or batches.

use std::fmt;

/// BM25's k1: how slowly the weight of a repeated word saturates.
const SATURATION: f64 = 1.2;

/// BM25's b: how much the length of a text counts.
const LENGTH_WEIGHT: f64 = 0.75;

/// What BM25 needs to know about the texts that are ranked against each other.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Statistics {
    pub texts: u64,
    /// The total length of the texts.
    pub words: u64,
    /// For each phrase of the search, the number of texts that contain it. Missing entries are zero.
    pub frequencies: Vec<u64>,
}

impl Statistics {
    /// Adds a text of `length` words, which contains each phrase `counts` times.
    pub fn add_text(&mut self, counts: &[usize], length: usize) {
        self.texts += 1;
        self.words += length as u64;
        self.frequencies.resize(self.frequencies.len().max(counts.len()), 0);
        self.add_phrases((0..counts.len()).filter(|phrase| counts[*phrase] > 0));
    }

    /// Adds the phrases of a text that has been counted already.
    pub fn add_phrases(&mut self, phrases: impl Iterator<Item = usize>) {
        for phrase in phrases {
            self.frequencies.resize(self.frequencies.len().max(phrase + 1), 0);
            self.frequencies[phrase] += 1;
        }
    }

    /// Adds the statistics of other texts.
    pub fn merge(&mut self, other: &Self) {
        self.texts = self.texts.saturating_add(other.texts);
        self.words = self.words.saturating_add(other.words);
        self.frequencies.resize(self.frequencies.len().max(other.frequencies.len()), 0);
        for (frequency, more) in self.frequencies.iter_mut().zip(&other.frequencies) {
            *frequency = frequency.saturating_add(*more);
        }
    }

    /// Reads the text form, in which statistics travel as a single atomic value.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split(' ').map(|number| number.parse::<u64>().ok());
        let texts = numbers.next()??;
        let words = numbers.next()??;
        Some(Self { texts, words, frequencies: numbers.collect::<Option<_>>()? })
    }

    /// The scoring function for a search with this many phrases.
    #[must_use]
    pub fn bm25(&self, phrases: usize) -> Bm25 {
        let rarity = |phrase: usize| {
            let having = self.frequencies.get(phrase).copied().unwrap_or(0);
            (1.0 + (self.texts.saturating_sub(having) as f64 + 0.5) / (having as f64 + 0.5)).ln()
        };
        let mean_length = if self.texts == 0 { 0.0 } else { self.words as f64 / self.texts as f64 };
        Bm25 { mean_length, rarities: (0..phrases).map(rarity).collect() }
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.texts, self.words)?;
        let known = self.frequencies.iter().rposition(|frequency| *frequency > 0).map_or(0, |last| last + 1);
        self.frequencies[..known].iter().try_for_each(|frequency| write!(out, " {frequency}"))
    }
}

/// Scores texts for one search.
#[derive(Clone, Debug)]
pub struct Bm25 {
    mean_length: f64,
    /// The inverse document frequency of each phrase.
    rarities: Vec<f64>,
}

impl Bm25 {
    /// The score of a text of `length` words, which contains each phrase `counts` times.
    #[must_use]
    pub fn score(&self, counts: &[usize], length: usize) -> f64 {
        self.score_of(counts.iter().copied().enumerate(), length)
    }

    /// The same for the phrases that it contains, in ascending order and each with its count.
    #[must_use]
    pub fn score_of(&self, counts: impl Iterator<Item = (usize, usize)>, length: usize) -> f64 {
        let relative = if self.mean_length > 0.0 { length as f64 / self.mean_length } else { 1.0 };
        let weight = SATURATION * (1.0 - LENGTH_WEIGHT + LENGTH_WEIGHT * relative);
        counts.fold(0.0, |sum, (phrase, count)| {
            let (count, rarity) = (count as f64, self.rarities.get(phrase).copied().unwrap_or(0.0));
            sum + rarity * count * (SATURATION + 1.0) / (count + weight)
        })
    }

    /// The [`normalized`] score.
    #[must_use]
    pub fn relevance(&self, counts: &[usize], length: usize) -> f64 {
        normalized(self.score(counts, length))
    }
}

/// Maps a score to the range from 0 to 1 that the standard requires of score variables.
#[must_use]
pub fn normalized(score: f64) -> f64 {
    score / (1.0 + score)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_occurrence_in_a_text_of_average_length_scores_its_rarity() {
        let bm25 = Statistics { texts: 3, words: 12, frequencies: vec![1] }.bm25(1);
        assert!((bm25.score(&[1], 4) - (8.0_f64 / 3.0).ln()).abs() < 1e-12);
        assert!(bm25.score(&[2], 4) > bm25.score(&[1], 4));
        assert!(bm25.score(&[1], 8) < bm25.score(&[1], 4));
        assert_eq!(bm25.relevance(&[0], 4), 0.0);
    }

    #[test]
    fn malformed_statistics_are_rejected() {
        for text in ["", "1", "1 x", "1 2 -3", "1  2", "1 99999999999999999999"] {
            assert_eq!(Statistics::parse(text), None, "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn statistics_do_not_depend_on_how_the_texts_are_divided(
            texts in proptest::collection::vec((0usize..3, 0usize..3, 0usize..50, 0usize..4), 0..20),
        ) {
            let mut whole = Statistics::default();
            let mut parts = vec![Statistics::default(); 4];
            for (one, other, length, part) in texts {
                whole.add_text(&[one, other], length);
                parts[part].add_text(&[one, other], length);
            }
            let mut merged = Statistics::default();
            parts.iter().for_each(|part| merged.merge(&Statistics::parse(&part.to_string()).unwrap()));
            assert_eq!(merged.to_string(), whole.to_string());
        }
    }
}
