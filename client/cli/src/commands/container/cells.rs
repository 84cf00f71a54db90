//! The cells that both tables of `container describe` have.

use crate::output::shown;
use phoenixmldb_client::v1::{HistogramBucket, PathDescription, ValueCount};

/// How much of its values a row shows.
#[derive(Clone, Copy)]
struct Room {
    values: usize,
    characters: usize,
}

const NARROW: Room = Room { values: 3, characters: 20 };
const WIDE: Room = Room { values: usize::MAX, characters: 64 };

fn abridged(value: &str, room: Room) -> String {
    let mut text: String = value.chars().take(room.characters).collect();
    if text.len() < value.len() {
        text.push('…');
    }
    shown(&text.replace(['\n', '\r', '\t'], " ")).into_owned()
}

pub(super) fn figure(path: &PathDescription, field: &str, number: u64) -> String {
    if path.estimated.iter().any(|name| name == field) { format!("~{number}") } else { number.to_string() }
}

fn bars(histogram: &[HistogramBucket]) -> String {
    let most = histogram.iter().map(|bucket| bucket.count).max().unwrap_or(0).max(1);
    let bar =
        |bucket: &HistogramBucket| "·▁▂▃▄▅▆▇█".chars().nth((bucket.count.saturating_mul(8).div_ceil(most)) as usize);
    histogram.iter().filter_map(bar).collect()
}

fn frequent(path: &PathDescription, field: &str, all: &[ValueCount], room: Room) -> String {
    let one = |it: &ValueCount| format!("{} ({})", abridged(&it.value, room), figure(path, field, it.count));
    Vec::from_iter(all.iter().take(room.values).map(one)).join(", ")
}

/// A range says most about numbers and dates, and the frequent values about the rest.
pub(super) fn values(path: &PathDescription, is_wide: bool) -> String {
    let room = if is_wide { WIDE } else { NARROW };
    let mut parts = Vec::new();
    if !path.names.is_empty() {
        let distinct = figure(path, "distinctNames", path.distinct_names);
        parts.push(format!("{distinct} names: {}", frequent(path, "names", &path.names, room)));
    }
    let range = path.range.as_ref().filter(|range| range.min != range.max && (is_wide || range.r#type != "string"));
    if let Some(range) = range {
        // The offset of a time is at its end.
        let room = if range.r#type == "date" { WIDE } else { room };
        let text =
            format!("{} to {} {}", abridged(&range.min, room), abridged(&range.max, room), bars(&range.histogram));
        parts.push(text.trim_end().to_owned());
    }
    if !path.values.is_empty() && (is_wide || range.is_none()) {
        parts.push(frequent(path, "values", &path.values, room));
    }
    if path.long_values > 0 {
        parts.push(format!("{} long", path.long_values));
    }
    if path.truncated && path.parents.is_empty() {
        parts.push("deeper paths omitted".to_owned());
    }
    parts.join("; ")
}

pub(super) fn last_step(path: &PathDescription) -> &str {
    path.path.rsplit('/').next().unwrap_or_default()
}
