//! What queries have cost, by shape, as a node reports it and as the reports of several nodes add up.

use std::collections::BTreeMap;

/// The figures of one shape. `ShapeStatistics` in `query.proto` defines them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QueryCosts {
    pub calls: u64,
    pub total_time_us: u64,
    pub max_time_us: u64,
    pub documents_read: u64,
    pub shards_visited: u64,
    pub peak_memory_bytes: u64,
    pub conflicts: u64,
    pub errors: u64,
    pub overloaded: u64,
    pub commits: u64,
    pub committed_shards: u64,
}

impl QueryCosts {
    pub fn add(&mut self, other: &Self) {
        *self = Self {
            calls: self.calls.saturating_add(other.calls),
            total_time_us: self.total_time_us.saturating_add(other.total_time_us),
            max_time_us: self.max_time_us.max(other.max_time_us),
            documents_read: self.documents_read.saturating_add(other.documents_read),
            shards_visited: self.shards_visited.saturating_add(other.shards_visited),
            peak_memory_bytes: self.peak_memory_bytes.max(other.peak_memory_bytes),
            conflicts: self.conflicts.saturating_add(other.conflicts),
            errors: self.errors.saturating_add(other.errors),
            overloaded: self.overloaded.saturating_add(other.overloaded),
            commits: self.commits.saturating_add(other.commits),
            committed_shards: self.committed_shards.saturating_add(other.committed_shards),
        };
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShapeTotals {
    /// Empty unless an HTTP endpoint ran the queries.
    pub endpoint: String,
    pub shape: String,
    pub costs: QueryCosts,
    /// How its queries could ask fewer shards; empty if no way is known.
    pub advice: String,
    /// The time since the shape was last seen.
    pub idle_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct QueryTotals {
    /// By the hash of the endpoint and the shape.
    pub shapes: BTreeMap<u64, ShapeTotals>,
    /// Failed commits, by the container and the name of the document that made them fail.
    pub conflicts: BTreeMap<(String, String), u64>,
    pub evicted_shapes: u64,
}

impl QueryTotals {
    /// Adds the report of another node.
    pub fn merge(&mut self, other: Self) {
        for (id, totals) in other.shapes {
            if let Some(known) = self.shapes.get_mut(&id) {
                known.costs.add(&totals.costs);
                if totals.idle_ms < known.idle_ms {
                    known.advice = totals.advice;
                }
                known.idle_ms = known.idle_ms.min(totals.idle_ms);
            } else {
                self.shapes.insert(id, totals);
            }
        }
        for (document, conflicts) in other.conflicts {
            self.add_conflicts(document, conflicts);
        }
        self.evicted_shapes = self.evicted_shapes.saturating_add(other.evicted_shapes);
    }

    /// Leaves only the sum of conflicts for each container.
    pub fn hide_document_names(&mut self) {
        for ((container, _), conflicts) in std::mem::take(&mut self.conflicts) {
            self.add_conflicts((container, String::new()), conflicts);
        }
    }

    fn add_conflicts(&mut self, document: (String, String), conflicts: u64) {
        let sum = self.conflicts.entry(document).or_default();
        *sum = sum.saturating_add(conflicts);
    }
}
