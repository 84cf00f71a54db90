//! The screen about queries: the queue and the memory of each node, the most expensive shapes, and contended documents.

use super::layout::Class;
use super::panel::{Panel, first_row, part};
use crate::format::{UNKNOWN, bytes, cell, cut, latency, short, width};
use crate::limits::{CONTENDED_DOCUMENTS_MAX, PLAIN_LINES_MAX};
use crate::model::Model;
use crate::theme::{Ink, style};
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeLoad, NodeView};
use phoenixmldb_client::v1::ShapeStatistics;
use phoenixmldb_status::facts;
use phoenixmldb_status::overload::has_long_queue;
use phoenixmldb_status::query_statistics::{HEADINGS, ORDERS, document_label, figures, incompleteness, label};
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::text::Line;

/// The lines of a panel that its border takes.
const BORDER: usize = 2;

const NODE_HEADINGS: [&str; 6] = ["RUNNING", "WAITING", "WAIT", "MEMORY", "LIMIT", "REQUESTS"];

/// The heading of the figure that each of [`ORDERS`] sorts by.
const SORTED_BY: [&str; ORDERS.len()] = ["TIME", "CALLS", "DOCS", "MEMORY", "CONFLICTS", "ERRORS", "OVERLOADED"];

/// Each figure right-aligned under its heading, and wide enough for a duration.
fn columns<'a>(cells: impl Iterator<Item = (&'a str, String)>) -> String {
    cells.map(|(heading, text)| cell(&text, heading.len().max(6), true) + " ").collect()
}

fn node_figures(load: Option<&NodeLoad>) -> [String; 6] {
    let unknown = || UNKNOWN.to_owned();
    match load {
        None => NODE_HEADINGS.map(|_| unknown()),
        // The node admits no queries, or does not know its memory.
        Some(load) if load.memory_limit_bytes == 0 => {
            [unknown(), unknown(), unknown(), bytes(load.memory_bytes), unknown(), unknown()]
        }
        Some(load) => [
            short(load.queries_running),
            short(load.queries_waiting),
            latency(load.queue_wait_ms as f64),
            bytes(load.memory_bytes),
            bytes(load.memory_limit_bytes),
            bytes(load.request_memory_bytes),
        ],
    }
}

fn warnings(node: &NodeView) -> Vec<&'static str> {
    let Some(load) = facts::load(node) else { return Vec::new() };
    let all = [(load.memory_pressure, "memory pressure"), (has_long_queue(load), "long queue")];
    all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}

fn node_lines(model: &Model, cluster: &ClusterSnapshot) -> Vec<Line<'static>> {
    let mut nodes: Vec<&NodeView> = cluster.nodes.iter().filter(|node| node.data).collect();
    nodes.retain(|node| !model.faults_only || !warnings(node).is_empty());
    // The panel may not have room for all of them.
    nodes.sort_by_key(|node| warnings(node).is_empty());
    let name_columns = nodes.iter().map(|node| width(&node.name)).fold(4, usize::max);
    let row = |mark: char, name: &str, figures: [String; 6]| {
        format!("{mark} {} {}", cell(name, name_columns, false), columns(NODE_HEADINGS.into_iter().zip(figures)))
    };
    let mut lines =
        vec![Line::styled(row(' ', "NODE", NODE_HEADINGS.map(str::to_owned)), style(model.palette, Ink::Dim))];
    for node in nodes {
        let figures = node_figures(facts::load(node));
        lines.push(match warnings(node).join(", ") {
            none if none.is_empty() => Line::raw(row(' ', &node.name, figures)),
            text => Line::styled(format!("{} {text}", row('~', &node.name, figures)), style(model.palette, Ink::Warn)),
        });
    }
    lines
}

/// Whether a terminal of this class has room for a figure. The one that decides the order is always shown.
fn is_shown(model: &Model, class: Class, heading: &str) -> bool {
    heading == SORTED_BY[model.order_at]
        || match class {
            Class::Narrow => matches!(heading, "CALLS" | "TIME"),
            Class::Medium => matches!(heading, "CALLS" | "TIME" | "DOCS" | "MEMORY" | "OVERLOADED"),
            Class::Wide => true,
        }
}

/// Why the list of shapes is empty or incomplete.
fn remark(model: &Model) -> Option<String> {
    match &model.statistics {
        Ok(statistics) => incompleteness(statistics),
        Err(why) => Some(cut(why, usize::from(u16::MAX))),
    }
}

fn draw_shapes(model: &Model, area: Rect, buffer: &mut Buffer) {
    let class = Class::of(area.width);
    let row = |mark: char, figures: [String; HEADINGS.len()], text: &str| {
        let shown = HEADINGS.into_iter().zip(figures).filter(|(heading, _)| is_shown(model, class, heading));
        format!("{mark}{} {text}", columns(shown))
    };
    let mut lines =
        Vec::from_iter(remark(model).map(|text| Line::styled(format!("~ {text}"), style(model.palette, Ink::Warn))));
    lines.push(Line::styled(row(' ', HEADINGS.map(str::to_owned), "QUERY"), style(model.palette, Ink::Dim)));
    let shapes = model.shapes();
    let room = usize::from(area.height).saturating_sub(BORDER + lines.len());
    let first = first_row(model.shape_at, shapes.len(), room);
    let line = |(at, shape): (usize, &&ShapeStatistics)| {
        if model.interactive && at == model.shape_at {
            Line::styled(row('>', figures(shape), &label(shape)), style(model.palette, Ink::Selected))
        } else {
            Line::raw(row(' ', figures(shape), &label(shape)))
        }
    };
    lines.extend(shapes.iter().enumerate().skip(first).take(room).map(line));
    let panel = Panel::new(&format!("Shapes by {}", ORDERS[model.order_at].0)).right(&part(first, room, shapes.len()));
    panel.focused(true).lines(lines).draw(model, area, buffer);
}

fn document_lines(model: &Model) -> Vec<Line<'static>> {
    let documents = model.statistics.iter().flat_map(|statistics| &statistics.contended_documents);
    let lines = documents.map(|it| Line::raw(format!("{:>7}  {}", short(it.conflicts), document_label(it))));
    lines.take(CONTENDED_DOCUMENTS_MAX).collect()
}

/// The height of a panel with these lines. An empty one is left out.
fn height(lines: usize) -> u16 {
    if lines == 0 { 0 } else { u16::try_from(lines + BORDER).unwrap_or(u16::MAX).min(PLAIN_LINES_MAX) }
}

#[must_use]
pub fn lines_wanted(model: &Model, cluster: &ClusterSnapshot) -> u16 {
    let shapes = usize::from(remark(model).is_some()) + 1 + model.shapes().len();
    height(node_lines(model, cluster).len()) + height(shapes) + height(document_lines(model).len())
}

pub fn draw(model: &Model, cluster: &ClusterSnapshot, area: Rect, buffer: &mut Buffer) {
    let nodes = node_lines(model, cluster);
    let documents = document_lines(model);
    let has_room = area.height >= lines_wanted(model, cluster);
    let top = if has_room { height(nodes.len()) } else { height(nodes.len()).min(area.height / 2) };
    let bottom = Some(height(documents.len())).filter(|lines| has_room || *lines <= area.height / 4).unwrap_or(0);
    let middle = area.height - top - bottom;
    Panel::new("Queues and memory").lines(nodes).draw(model, Rect { height: top, ..area }, buffer);
    draw_shapes(model, Rect { y: area.y + top, height: middle, ..area }, buffer);
    let rest = Rect { y: area.y + top + middle, height: bottom, ..area };
    Panel::new("Conflicts by document").lines(documents).draw(model, rest, buffer);
}
