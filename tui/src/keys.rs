//! The keys that work on each screen, for the bottom line and for the help.

use crate::model::{Model, Screen};

/// A key and its effect, or a topic of the help and its text.
pub type Hint = (&'static str, &'static str);

/// The keys that work now. The most useful come first, because a narrow terminal shows only the first ones.
#[must_use]
pub fn hints(model: &Model) -> Vec<Hint> {
    if model.typing.is_some() {
        return vec![("enter", "apply"), ("esc", "cancel")];
    }
    if model.help {
        return vec![("esc", "close"), ("q", "close")];
    }
    let mut hints: Vec<Hint> = match model.screen {
        Screen::Overview => vec![("2", "shards")],
        Screen::Shards => vec![("1", "overview")],
        Screen::Security | Screen::Queries => vec![("1", "overview"), ("2", "shards")],
    };
    hints.extend([("?", "help"), ("q", "quit")]);
    match model.screen {
        Screen::Overview => hints.extend([("tab", "panel"), ("arrows", "move"), ("s", "sort")]),
        Screen::Shards => hints.extend([("arrows", "cell"), ("h", "heat"), ("z", "dense")]),
        Screen::Security => {}
        Screen::Queries => hints.extend([("arrows", "move"), ("s", "sort")]),
    }
    hints.extend([("/", "filter"), ("F", "faults")]);
    hints.push(if model.stopped_at.is_some() { ("p", "live") } else { ("p", "pause") });
    hints.extend([("< >", "scrub"), ("y", "copy command")]);
    if model.screen != Screen::Security {
        hints.push(("3", "security"));
    }
    if model.screen != Screen::Queries {
        hints.push(("4", "queries"));
    }
    if model.colors {
        hints.push(("C", "palette"));
    }
    hints
}

/// The help about the current screen.
#[must_use]
pub fn help(model: &Model) -> Vec<Hint> {
    let mut lines = vec![("Screens", "1 overview   2 shards   3 security   4 queries   q quit")];
    lines.extend(match model.screen {
        Screen::Overview => [
            ("Move", "arrows, tab next panel"),
            ("View", "s sort   S reverse   / filter (regex, ! inverse)   F faults only"),
        ],
        Screen::Shards => [
            ("Move", "arrows: left/right shard, up/down node"),
            ("View", "h heat   z dense   / filter nodes (regex, ! inverse)   F faults only"),
        ],
        Screen::Security => {
            [("Shown", "activity in the last hour"), ("View", "/ filter (regex, ! inverse)   F faults only")]
        }
        Screen::Queries => {
            [("Move", "arrows"), ("View", "s sort   / filter shapes (regex, ! inverse)   F faults only")]
        }
    });
    lines.extend([
        ("Time", "p pause/resume   < > step back/forward, up to 15 minutes"),
        ("Copy", "y show the command for the selection and copy it to the clipboard"),
    ]);
    if model.colors {
        lines.push(("Colors", "C next palette: default, cb, mono"));
    }
    lines.push(("Marks", "! critical   ~ warning   > cursor   - unknown"));
    match model.screen {
        Screen::Overview => lines.extend([
            ("p50 p99", "of the slowest node; percentiles cannot be aggregated"),
            ("lag", "log entries by which the node's slowest replica trails its leader"),
        ]),
        Screen::Shards => lines.extend([
            ("Cells", "L leader  f follower  l learner   > moving  ~ lagging  x down  ? unknown"),
            ("Shade", "shard load relative to the hottest shard; lag is per replica"),
            ("skew", "how far the maximum exceeds the mean"),
        ]),
        Screen::Security => lines.push(("Clients", "clients that a stricter security level would reject")),
        Screen::Queries => lines.extend([
            ("WAIT", "how long the node's oldest queued query has waited"),
            ("Shapes", "totals since the nodes started; < > do not rewind them"),
        ]),
    }
    lines
}
