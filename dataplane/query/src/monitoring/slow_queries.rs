//! Tells of queries that take long, by their shape: their text without its values. A program sends one shape with ever new values,
//! and operators want one line for it, without what documents hold.

use crate::limits::{SLOW_QUERY_MS_DEFAULT, SLOW_SHAPE_REPEATED_AFTER_MS, SLOW_SHAPES_MAX};
use parking_lot::Mutex;
use phoenixmldb_runtime::query_shape::QueryShape;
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
        let (shape, mut shapes) = (QueryShape::of(text).text.to_string(), self.shapes.lock());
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

#[cfg(test)]
mod tests {
    use super::*;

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
