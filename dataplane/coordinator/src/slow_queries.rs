//! Tells of queries that take long, by their shape: their text without its values. A program sends one shape with ever new values,
//! and operators want one line for it, without what documents hold.

use crate::limits::{SHAPE_BYTES_MAX, SLOW_QUERY_MS_DEFAULT, SLOW_SHAPE_REPEATED_AFTER_MS, SLOW_SHAPES_MAX};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A shape that was slow, and how often since the last line about it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Slow {
    pub(crate) shape: String,
    pub(crate) times: u64,
    pub(crate) longest: Duration,
}

/// The time of the last line about a shape, and its slow runs since.
struct Untold {
    told_at: Instant,
    times: u64,
    longest: Duration,
}

pub(crate) struct SlowQueries {
    /// `None`: no query counts as slow.
    threshold: Option<Duration>,
    shapes: Mutex<BTreeMap<String, Untold>>,
}

impl Default for SlowQueries {
    fn default() -> Self {
        Self::new(Some(Duration::from_millis(SLOW_QUERY_MS_DEFAULT)))
    }
}

impl SlowQueries {
    pub(crate) fn new(threshold: Option<Duration>) -> Self {
        Self { threshold, shapes: Mutex::default() }
    }

    /// Takes a query that has ended. Returns what the log is to say now, if anything.
    pub(crate) fn ended(&self, text: &str, took: Duration, now: Instant) -> Option<Slow> {
        self.threshold.filter(|threshold| took >= *threshold)?;
        let (shape, mut shapes) = (shape(text), self.shapes.lock());
        let is_due =
            |untold: &Untold| now.duration_since(untold.told_at) >= Duration::from_millis(SLOW_SHAPE_REPEATED_AFTER_MS);
        let (times, longest) = match shapes.get_mut(&shape) {
            Some(untold) => {
                (untold.times, untold.longest) = (untold.times + 1, untold.longest.max(took));
                is_due(untold).then_some((untold.times, untold.longest))?
            }
            None => {
                if shapes.len() >= SLOW_SHAPES_MAX {
                    shapes.retain(|_, untold| !is_due(untold));
                }
                (shapes.len() < SLOW_SHAPES_MAX).then_some((1, took))?
            }
        };
        shapes.insert(shape.clone(), Untold { told_at: now, times: 0, longest: Duration::ZERO });
        Some(Slow { shape, times, longest })
    }
}

/// The length of the comment with which a text begins. Comments nest.
fn comment_bytes(text: &str) -> usize {
    let (mut depth, mut at) = (0_usize, 0);
    while let Some(pair) = text.as_bytes().get(at..at + 2) {
        match pair {
            b"(:" => (depth, at) = (depth + 1, at + 2),
            b":)" if depth == 1 => return at + 2,
            b":)" => (depth, at) = (depth - 1, at + 2),
            _ => at += 1,
        }
    }
    text.len()
}

/// The length of the string literal with which a text begins. A quote that stands twice belongs to it.
fn literal_bytes(text: &str, quote: char) -> usize {
    let mut at = 0;
    while text[at..].starts_with(quote) {
        at = text[at + 1..].find(quote).map_or(text.len(), |end| at + end + 2);
    }
    at
}

/// A query in one line, without comments, and with `?` for each string and number but the names of collections. It goes by the
/// characters, because a query that does not compile can be slow too: words in the content of a constructed element stay.
fn shape(text: &str) -> String {
    let is_in_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.');
    let (mut shape, mut rest) = (String::new(), text);
    while let Some(first) = rest.chars().next().filter(|_| shape.len() < SHAPE_BYTES_MAX) {
        let until = |ends: &dyn Fn(char) -> bool| rest.find(ends).unwrap_or(rest.len());
        let (bytes, shown) = match first {
            '(' if rest.starts_with("(:") => (comment_bytes(rest), Some(" ")),
            '"' | '\'' => {
                let is_collection =
                    shape.trim_end().strip_suffix('(').is_some_and(|call| call.trim_end().ends_with("collection"));
                (literal_bytes(rest, first), (!is_collection).then_some("?"))
            }
            '0'..='9' => (until(&|c| !c.is_ascii_alphanumeric() && c != '.'), Some("?")),
            _ if first.is_whitespace() => (first.len_utf8(), Some(" ")),
            _ if first.is_alphabetic() || first == '_' => (until(&|c| !is_in_name(c)), None),
            _ => (first.len_utf8(), None),
        };
        match shown {
            Some(" ") if shape.is_empty() || shape.ends_with(' ') => {}
            shown => shape.push_str(shown.unwrap_or(&rest[..bytes])),
        }
        rest = &rest[bytes..];
    }
    shape.truncate(shape.floor_char_boundary(SHAPE_BYTES_MAX));
    shape.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shape_is_the_query_without_its_values() {
        for (query, expected) in [
            (
                "collection('orders')//order[total > 1.5e3][@id = \"o\"\"7\"]",
                "collection('orders')//order[total > ?][@id = ?]",
            ),
            (" for $n2 in (: a (: nested :) 'x :) 1 to 10\r\n\treturn $n2-b ", "for $n2 in ? to ? return $n2-b"),
            ("doc('orders/anna.xml')//straße[. = 'it''s']", "doc(?)//straße[. = ?]"),
            ("1 + 'never closed", "? + ?"),
            ("1 (: never closed", "?"),
            ("'", "?"),
        ] {
            assert_eq!(shape(query), expected);
        }
        assert_eq!(shape(&"ä".repeat(SHAPE_BYTES_MAX)).len(), SHAPE_BYTES_MAX);
    }

    #[test]
    fn a_slow_shape_is_told_at_once_and_then_summed_up() {
        let (slow, begun, second) = (SlowQueries::default(), Instant::now(), Duration::from_secs(1));
        let end = |query: &str, took: u32, at: u32| {
            slow.ended(query, second * took, begun + second * at)
                .map(|slow| (slow.shape, slow.times, slow.longest.as_secs()))
        };
        assert_eq!(end("a[b = 1]", 0, 0), None);
        assert_eq!(end("a[b = 2]", 2, 1), Some(("a[b = ?]".to_owned(), 1, 2)));
        assert_eq!(end("a[b = 3]", 9, 30), None);
        assert_eq!(end("a[c = 3]", 1, 30), Some(("a[c = ?]".to_owned(), 1, 1)));
        assert_eq!(end("a[b = 4]", 3, 61), Some(("a[b = ?]".to_owned(), 2, 9)));
        let told = (0..2 * SLOW_SHAPES_MAX).filter_map(|n| end(&format!("a{n}"), 1, 62)).count();
        assert_eq!(told, SLOW_SHAPES_MAX - 2, "ever new shapes do not fill the log");
        assert!(end("later", 1, 200).is_some());
        assert_eq!(SlowQueries::new(None).ended("a", Duration::MAX, begun), None);
    }
}
