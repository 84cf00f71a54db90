//! Adds up the progress of concurrent tasks.

use crate::job::progress::EVERY;
use crate::job::{Observer, Stage, Tally};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use tokio::time::Instant;

pub(super) struct Tallies<'a> {
    observer: &'a dyn Observer,
    /// What every report begins with.
    pub(super) zero: Tally,
    state: Mutex<State>,
}

struct State {
    by_volume: BTreeMap<usize, Tally>,
    next: Instant,
}

impl<'a> Tallies<'a> {
    pub(super) fn new(observer: &'a dyn Observer, stage: Stage, total: u64) -> Self {
        let state = Mutex::new(State { by_volume: BTreeMap::new(), next: Instant::now() + EVERY });
        Self { observer, zero: Tally { stage, documents: 0, total, bytes: 0 }, state }
    }

    /// The observer of one task. A repeated task counts from zero again.
    pub(super) fn of(&self, volume: usize) -> impl Observer {
        VolumeObserver { all: self, volume }
    }
}

struct VolumeObserver<'a> {
    all: &'a Tallies<'a>,
    volume: usize,
}

impl Observer for VolumeObserver<'_> {
    fn note(&self, text: &str) {
        self.all.observer.note(text);
    }

    fn warn(&self, text: &str) {
        self.all.observer.warn(text);
    }

    fn progress(&self, tally: Tally) {
        let mut state = self.all.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.by_volume.insert(self.volume, tally);
        if Instant::now() >= state.next {
            state.next = Instant::now() + EVERY;
            let add = |sum: Tally, one: &Tally| Tally {
                documents: sum.documents.saturating_add(one.documents),
                bytes: sum.bytes.saturating_add(one.bytes),
                ..sum
            };
            self.all.observer.progress(state.by_volume.values().fold(self.all.zero, add));
        }
    }
}
