//! What the queries of this node have cost, by shape, and the documents on which its commits have failed.
//!
//! Both tables are bounded. When one is full, the tenth of its rows with the least recent usage is evicted, so that a flood of
//! cheap one-off shapes does not displace an expensive one.

use crate::limits::{
    CONTENDED_DOCUMENTS_MAX, STATISTICS_EVICTED_PERCENT, STATISTICS_SHAPES_MAX, STATISTICS_USAGE_PER_CALL_MS,
};
use crate::query_shape::QueryShape;
use parking_lot::Mutex;
use phoenixmldb_protocol::query_totals::{QueryCosts, QueryTotals, ShapeTotals};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

struct Row<V> {
    usage: u64,
    value: V,
}

struct Table<K, V> {
    rows: BTreeMap<K, Row<V>>,
    rows_max: usize,
    evicted: u64,
}

impl<K: Ord + Clone, V> Table<K, V> {
    fn new(rows_max: usize) -> Self {
        Self { rows: BTreeMap::new(), rows_max, evicted: 0 }
    }

    /// Adds the usage of one event that has taken `time_us`, and returns the row.
    fn charge(&mut self, key: K, time_us: u64, new: impl FnOnce() -> V) -> &mut V {
        if self.rows.len() >= self.rows_max && !self.rows.contains_key(&key) {
            self.evict();
        }
        let row = self.rows.entry(key).or_insert_with(|| Row { usage: 0, value: new() });
        row.usage = row.usage.saturating_add(time_us).saturating_add(STATISTICS_USAGE_PER_CALL_MS * 1_000);
        &mut row.value
    }

    fn evict(&mut self) {
        let mut ranked: Vec<(u64, &K)> = self.rows.iter().map(|(key, row)| (row.usage, key)).collect();
        let (least_used, _, _) = ranked.select_nth_unstable(self.rows_max * STATISTICS_EVICTED_PERCENT / 100);
        let keys: Vec<K> = least_used.iter().map(|(_, key)| K::clone(key)).collect();
        for key in keys {
            self.rows.remove(&key);
            self.evicted += 1;
        }
        // Without decay, the rows of a past workload would never make room for the present one.
        for row in self.rows.values_mut() {
            row.usage -= row.usage / 100 * STATISTICS_EVICTED_PERCENT as u64;
        }
    }
}

struct Shape {
    endpoint: String,
    text: Arc<str>,
    costs: QueryCosts,
    advice: String,
    seen: Instant,
}

pub struct ShapeStatistics {
    shapes: Mutex<Table<u64, Shape>>,
    conflicts: Mutex<Table<(String, String), u64>>,
}

impl Default for ShapeStatistics {
    fn default() -> Self {
        Self {
            shapes: Mutex::new(Table::new(STATISTICS_SHAPES_MAX)),
            conflicts: Mutex::new(Table::new(CONTENDED_DOCUMENTS_MAX)),
        }
    }
}

/// What a call does to the advice of its row.
#[derive(Clone, Copy)]
pub enum Advice<'a> {
    Keep,
    Withdraw,
    /// Takes effect whenever the calls have doubled.
    Renew(&'a dyn Fn() -> Option<String>),
}

impl ShapeStatistics {
    /// Returns the ID of the row.
    pub fn record(&self, endpoint: &str, shape: &QueryShape, costs: &QueryCosts, now: Instant) -> u64 {
        self.record_advised(endpoint, shape, costs, now, Advice::Keep)
    }

    pub fn record_advised(
        &self,
        endpoint: &str,
        shape: &QueryShape,
        costs: &QueryCosts,
        now: Instant,
        advice: Advice<'_>,
    ) -> u64 {
        let id = xxh3_64_with_seed(endpoint.as_bytes(), shape.hash);
        let new = || Shape {
            endpoint: endpoint.to_owned(),
            text: shape.text.clone(),
            costs: QueryCosts::default(),
            advice: String::new(),
            seen: now,
        };
        let mut shapes = self.shapes.lock();
        let row = shapes.charge(id, costs.total_time_us, new);
        row.costs.add(costs);
        row.seen = now;
        match advice {
            Advice::Withdraw => row.advice.clear(),
            Advice::Renew(advise) if row.costs.calls.is_power_of_two() => {
                // Advising may compile a query.
                drop(shapes);
                let advice = advise().unwrap_or_default();
                self.shapes.lock().rows.entry(id).and_modify(|row| row.value.advice = advice);
            }
            Advice::Renew(_) | Advice::Keep => {}
        }
        id
    }

    /// Turns calls into conflicts, because their transaction has lost. `calls` has their number for each row.
    pub fn record_lost_calls(&self, calls: &BTreeMap<u64, u64>) {
        let mut shapes = self.shapes.lock();
        for (id, lost) in calls {
            if let Some(Row { value: Shape { costs, .. }, .. }) = shapes.rows.get_mut(id) {
                costs.calls = costs.calls.saturating_sub(*lost);
                costs.conflicts += lost;
            }
        }
    }

    /// Counts a commit that has changed so many shards, in the row of each query of its transaction.
    pub fn record_commit(&self, calls: &BTreeMap<u64, u64>, shards: u64) {
        let mut shapes = self.shapes.lock();
        for id in calls.keys() {
            if let Some(Row { value: Shape { costs, .. }, .. }) = shapes.rows.get_mut(id) {
                costs.commits += 1;
                costs.committed_shards += shards;
            }
        }
    }

    pub fn record_contention(&self, container: &str, document: &str) {
        *self.conflicts.lock().charge((container.to_owned(), document.to_owned()), 0, || 0) += 1;
    }

    pub fn totals(&self, now: Instant) -> QueryTotals {
        let conflicts = self.conflicts.lock().rows.iter().map(|(key, row)| (key.clone(), row.value)).collect();
        let totals = |shape: &Shape| ShapeTotals {
            endpoint: shape.endpoint.clone(),
            shape: shape.text.to_string(),
            costs: shape.costs,
            advice: shape.advice.clone(),
            idle_ms: u64::try_from(now.duration_since(shape.seen).as_millis()).unwrap_or(u64::MAX),
        };
        let table = self.shapes.lock();
        let shapes = table.rows.iter().map(|(id, row)| (*id, totals(&row.value))).collect();
        QueryTotals { shapes, conflicts, evicted_shapes: table.evicted }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn call(time_us: u64) -> QueryCosts {
        let peak_memory_bytes = 10 * time_us;
        QueryCosts {
            calls: 1,
            total_time_us: time_us,
            max_time_us: time_us,
            peak_memory_bytes,
            ..QueryCosts::default()
        }
    }

    #[test]
    fn nodes_add_up_by_endpoint_and_shape() {
        let now = Instant::now();
        let [first, second] = [(); 2].map(|()| ShapeStatistics::default());
        let id = first.record("", &QueryShape::of("a[1]"), &call(5), now);
        second.record("", &QueryShape::of("a[2]"), &call(7), now + Duration::from_secs(2));
        assert_ne!(second.record("shop.page", &QueryShape::of("a[2]"), &call(1), now), id);
        first.record_contention("c", "a.xml");
        second.record_contention("c", "a.xml");
        second.record_contention("c", "b.xml");
        let later = now + Duration::from_secs(3);
        let mut totals = first.totals(later);
        totals.merge(second.totals(later));
        let costs = QueryCosts { calls: 2, total_time_us: 12, ..call(7) };
        assert_eq!(
            totals.shapes[&id],
            ShapeTotals { endpoint: String::new(), shape: "a[?]".into(), costs, idle_ms: 1_000, advice: String::new() }
        );
        assert_eq!(Vec::from_iter(totals.conflicts.values().copied()), [2, 1]);
        totals.hide_document_names();
        assert_eq!(totals.conflicts, BTreeMap::from([(("c".to_owned(), String::new()), 3)]));
    }

    #[test]
    fn a_flood_of_shapes_displaces_an_expensive_one_only_in_the_long_run() {
        let now = Instant::now();
        let statistics = ShapeStatistics::default();
        let expensive = statistics.record("", &QueryShape::named("expensive"), &call(1_000_000), now);
        let flood = |numbers: std::ops::Range<usize>| {
            for number in numbers {
                statistics.record("", &QueryShape::named(&format!("a{number}")), &call(100), now);
            }
            statistics.totals(now)
        };
        let totals = flood(0..3 * STATISTICS_SHAPES_MAX);
        assert!(totals.shapes.contains_key(&expensive) && totals.shapes.len() <= STATISTICS_SHAPES_MAX);
        assert_eq!(totals.shapes.len() + totals.evicted_shapes as usize, 3 * STATISTICS_SHAPES_MAX + 1);
        assert!(!flood(3 * STATISTICS_SHAPES_MAX..12 * STATISTICS_SHAPES_MAX).shapes.contains_key(&expensive));
    }
}
