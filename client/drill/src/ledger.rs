//! What the clients of a drill have seen: which writes were acknowledged, which reads were stale, and for how long a shard
//! took no writes. Pure: times are parameters.
//!
//! Every document has one writer, which replaces it by growing numbers. So a strong read is right exactly if its number is
//!
//! - not below any that was acknowledged or read before the read began, and
//! - not above the last one that was sent before the read ended.
//!
//! A property test compares this with the general rule for registers.

use crate::limits::TEXTS_MAX;
use std::collections::BTreeMap;
use std::time::Duration;

/// Texts of one kind: the first ones, and how many there were.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Texts {
    pub count: u64,
    pub first: Vec<String>,
}

impl Texts {
    pub fn add(&mut self, text: String) {
        self.count += 1;
        if self.first.len() < TEXTS_MAX {
            self.first.push(text);
        }
    }
}

#[derive(Clone, Copy, Default, Debug)]
struct Document {
    sent: u64,
    acknowledged: u64,
    read: u64,
}

/// The writes to a shard.
#[derive(Clone, Copy, Default, Debug)]
struct Pause {
    last: Duration,
    longest: Duration,
}

#[derive(Clone, Debug, Default)]
pub struct Ledger {
    documents: BTreeMap<u64, Document>,
    pauses: BTreeMap<u32, Pause>,
    writes: u64,
    reads: u64,
    errors: Texts,
    stale: Texts,
}

/// The sums of a ledger.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Seen {
    /// The newest acknowledged number of each document.
    pub acknowledged: BTreeMap<u64, u64>,
    pub writes: u64,
    pub reads: u64,
    /// Calls that failed in spite of the client's retries.
    pub errors: Texts,
    pub stale: Texts,
    /// For each shard the longest time without an acknowledged write.
    pub pauses: BTreeMap<u32, Duration>,
}

impl Seen {
    /// The longest time that any shard took no writes.
    #[must_use]
    pub fn longest_pause(&self) -> Duration {
        self.pauses.values().copied().max().unwrap_or_default()
    }
}

impl Ledger {
    /// A ledger for documents that have numbers up to `from` already, if they exist.
    pub fn new(documents: impl Iterator<Item = u64>, from: u64) -> Self {
        let document = Document { sent: from, ..Document::default() };
        Self { documents: documents.map(|number| (number, document)).collect(), ..Self::default() }
    }

    /// A writer sends a number.
    pub fn send(&mut self, document: u64, number: u64) {
        self.documents.entry(document).or_default().sent = number;
    }

    pub fn acknowledge(&mut self, document: u64, number: u64, shard: u32, now: Duration) {
        self.documents.entry(document).or_default().acknowledged = number;
        self.writes += 1;
        let pause = self.pauses.entry(shard).or_insert(Pause { last: now, longest: Duration::ZERO });
        pause.longest = pause.longest.max(now.saturating_sub(pause.last));
        pause.last = now;
    }

    pub fn fail(&mut self, error: String) {
        self.errors.add(error);
    }

    /// A read begins. Hand the result over with the answer.
    #[must_use]
    pub fn begin_read(&self, document: u64) -> u64 {
        self.documents.get(&document).map_or(0, |known| known.acknowledged.max(known.read))
    }

    /// A read ends. Returns whether its answer is right. The number is 0 if there is no document.
    pub fn end_read(&mut self, document: u64, least: u64, number: u64) -> bool {
        self.reads += 1;
        let known = self.documents.entry(document).or_default();
        let why = match number {
            _ if number < least => format!("a linearizable read returned {number} after {least} had been observed"),
            _ if number > known.sent => format!("a read returned {number}, which was never written"),
            _ => {
                known.read = known.read.max(number);
                return true;
            }
        };
        self.stale.add(format!("document {document}: {why}"));
        false
    }

    /// Counts pauses from now on.
    pub fn mark(&mut self, now: Duration) {
        for pause in self.pauses.values_mut() {
            *pause = Pause { last: now, longest: Duration::ZERO };
        }
    }

    #[must_use]
    pub fn errors(&self) -> u64 {
        self.errors.count
    }

    /// The sums. A shard that waits for its next write since long is in a pause that counts, too.
    #[must_use]
    pub fn seen(&self, now: Duration) -> Seen {
        let acknowledged = self.documents.iter().filter(|(_, known)| known.acknowledged > 0);
        let pause = |(shard, pause): (&u32, &Pause)| (*shard, pause.longest.max(now.saturating_sub(pause.last)));
        Seen {
            acknowledged: acknowledged.map(|(document, known)| (*document, known.acknowledged)).collect(),
            writes: self.writes,
            reads: self.reads,
            errors: self.errors.clone(),
            stale: self.stale.clone(),
            pauses: self.pauses.iter().map(pause).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_checker::register::{Call, Op, check};
    use proptest::prelude::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn a_pause_is_the_longest_time_without_a_write() {
        let mut ledger = Ledger::new([1, 2].into_iter(), 0);
        for (document, shard, now) in [(1, 0, 10), (1, 0, 900), (2, 7, 905)] {
            ledger.acknowledge(document, now, shard, ms(now));
        }
        assert_eq!(ledger.seen(ms(910)).pauses, BTreeMap::from([(0, ms(890)), (7, ms(5))]));
        ledger.mark(ms(1_000));
        ledger.acknowledge(1, 2_000, 0, ms(1_300));
        let seen = ledger.seen(ms(1_310));
        assert_eq!(seen.longest_pause(), ms(310), "shard 7 has had no write since the mark");
        assert_eq!((seen.writes, seen.acknowledged), (4, BTreeMap::from([(1, 2_000), (2, 905)])));
    }

    #[test]
    fn numbers_of_an_earlier_load_are_known() {
        let mut ledger = Ledger::new([1].into_iter(), 500);
        assert!(ledger.end_read(1, ledger.begin_read(1), 499));
        assert!(!ledger.end_read(1, 0, 501), "nobody has written it");
        assert_eq!(ledger.seen(ms(0)).stale.count, 1);
    }

    proptest! {
        /// One writer, and readers that answer anything: the ledger objects exactly to the histories that no order of
        /// the calls explains.
        #[test]
        fn the_ledger_finds_what_the_general_rule_finds(
            writes in prop::collection::vec((1u64..6, 1u64..6), 1..6),
            reads in prop::collection::vec((0u64..50, 1u64..12, 0u64..6), 0..6),
        ) {
            let (mut history, mut now) = (Vec::new(), 0);
            for (number, (pause, lasts)) in (1..).zip(writes) {
                let invoked = now + pause;
                now = invoked + lasts;
                history.push(Call { op: Op::Write(number), invoked: invoked * 100, completed: Some(now * 100) });
            }
            for (place, (invoked, lasts, number)) in (1..).zip(reads) {
                // No two events happen at the same time.
                let (invoked, completed) = (invoked * 100 + place * 2, Some((invoked + lasts) * 100 + place * 2 + 1));
                history.push(Call { op: Op::Read(number), invoked, completed });
            }
            let mut events: Vec<(u64, usize)> = Vec::new();
            for (at, call) in history.iter().enumerate() {
                events.extend([(call.invoked, at), (call.completed.unwrap(), at)]);
            }
            events.sort_unstable();
            let (mut ledger, mut least, mut is_right) = (Ledger::default(), BTreeMap::new(), true);
            for (time, at) in events {
                match (history[at].op, time == history[at].invoked) {
                    (Op::Write(number), true) => ledger.send(1, number),
                    (Op::Write(number), false) => ledger.acknowledge(1, number, 0, ms(time)),
                    (Op::Read(_), true) => drop(least.insert(at, ledger.begin_read(1))),
                    (Op::Read(number), false) => is_right &= ledger.end_read(1, least[&at], number),
                    (Op::Cas(..), _) => unreachable!("no call compares"),
                }
            }
            prop_assert_eq!(is_right, check(&history).is_ok());
        }
    }
}
