//! The progress of an import, on a terminal.

use crate::files::place::Counter;
use crate::output::Out;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use phoenixmldb_status::format::plural;
use std::time::Duration;

/// Time between two pictures of the bar, also while nothing is stored.
const REFRESH: Duration = Duration::from_millis(200);

pub(super) struct Progress {
    bar: ProgressBar,
    counter: Counter,
    /// What was read before the import began, to see what there is. Standard input is read once.
    before: u64,
}

impl Progress {
    /// `bytes`: how many there are to read, if that is known. Without a terminal nothing is shown.
    pub(super) fn new(out: &Out, counter: Counter, bytes: Option<u64>) -> Self {
        let target = if out.is_quiet() { ProgressDrawTarget::hidden() } else { ProgressDrawTarget::stderr() };
        let bar = ProgressBar::with_draw_target(bytes, target);
        let template = match bytes {
            Some(_) => "{bar:30} {percent}% of {total_bytes}, {msg}, {eta} left",
            None => "{spinner} {bytes}, {msg}, {elapsed}",
        };
        // A template that is not understood leaves the usual bar.
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        if !bar.is_hidden() {
            bar.enable_steady_tick(REFRESH);
        }
        let before = if bytes.is_some() { counter.bytes() } else { 0 };
        let progress = Self { bar, counter, before };
        progress.show(0);
        progress
    }

    pub(super) fn show(&self, documents: u64) {
        if !self.bar.is_hidden() {
            self.bar.set_message(plural(documents as usize, "document"));
            self.bar.set_position(self.counter.bytes() - self.before);
        }
    }

    pub(super) fn end(&self) {
        self.bar.finish_and_clear();
    }
}
