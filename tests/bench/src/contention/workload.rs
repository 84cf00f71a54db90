//! The contended writes, which are the same for both systems.

use crate::applications_data::draw;
use anyhow::Result;
use std::ops::Range;

const WAREHOUSE: u32 = 0;
const DISTRICTS: Range<u32> = 1..11;
const CUSTOMERS: Range<u32> = 11..1_011;
const STOCKS: Range<u32> = 1_011..6_011;
const ORDER_LINES: u32 = 10;
pub(super) const COUNTERS: u32 = STOCKS.end;

pub(super) enum Write {
    /// Increments one counter in an autocommit statement.
    Update(u32),
    /// Increments counters, and logs the warehouse's. They are in ascending order, so PostgreSQL cannot deadlock.
    Transaction { id: u32, counters: Vec<u32> },
}

/// The sum of all counters, and the number of log entries.
pub(super) type Totals = [usize; 2];

impl Write {
    pub(super) fn add_to(&self, [sum, entries]: Totals) -> Totals {
        match self {
            Self::Update(_) => [sum + 1, entries],
            Self::Transaction { counters, .. } => [sum + counters.len(), entries + 1],
        }
    }
}

pub(super) trait Database {
    async fn commit(&self, client: usize, write: &Write) -> Result<()>;

    async fn totals(&self) -> Result<Totals>;
}

/// Returns the write with a given number.
pub(super) type Workload = fn(u32) -> Write;

pub(super) const WORKLOADS: [(&str, Workload); 3] = [
    ("update query, one document", |_| Write::Update(WAREHOUSE)),
    ("update query, ten documents", |id| Write::Update(pick(DISTRICTS, id, 0))),
    ("orders and payments", order_or_payment),
];

fn pick(range: Range<u32>, id: u32, property: u32) -> u32 {
    range.start + draw(id, property, range.end - range.start)
}

fn order_or_payment(id: u32) -> Write {
    let mut counters = vec![pick(DISTRICTS, id, 0)];
    match draw(id, 1, 2) {
        0 => counters.extend([WAREHOUSE, pick(CUSTOMERS, id, 2)]),
        _ => counters.extend((0..ORDER_LINES).map(|line| pick(STOCKS, id, 2 + line))),
    }
    counters.sort_unstable();
    counters.dedup();
    Write::Transaction { id, counters }
}
