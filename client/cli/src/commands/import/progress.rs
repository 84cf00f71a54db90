//! The progress of an import, on a terminal.

use crate::output::Out;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use phoenixmldb_import::ImportProgress;
use phoenixmldb_status::format::plural;
use std::time::Duration;

/// Time between two pictures of the bar, also while nothing is stored.
const REFRESH: Duration = Duration::from_millis(200);

pub(super) struct Progress {
    bar: ProgressBar,
    is_quiet: bool,
}

impl Progress {
    pub(super) fn new(out: &Out) -> Self {
        Self { bar: ProgressBar::hidden(), is_quiet: out.is_quiet() }
    }
}

impl ImportProgress for Progress {
    /// Without a terminal nothing is shown.
    fn begin(&mut self, bytes: Option<u64>) {
        let target = if self.is_quiet { ProgressDrawTarget::hidden() } else { ProgressDrawTarget::stderr() };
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
        self.bar = bar;
    }

    fn advance(&mut self, documents: u64, read_bytes: u64) {
        if !self.bar.is_hidden() {
            self.bar.set_message(plural(documents as usize, "document"));
            self.bar.set_position(read_bytes);
        }
    }

    fn end(&mut self) {
        self.bar.finish_and_clear();
    }
}
