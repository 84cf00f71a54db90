//! The second screen: a map of nodes and shards, with the load of each shard, and whether leaders, replicas and bytes are
//! spread evenly.

use super::layout::{Class, put};
use super::panel::{Panel, first_row, inner_columns, part};
use crate::format::{UNKNOWN, bar, bytes, cell, count, percent, short, shorter, width};
use crate::model::Model;
use crate::theme::{Ink, style};
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView, ReplicaView, ShardView};
use phoenixmldb_client::states::{NodeStatus, ReplicaRole, ReplicaStatus, ShardStatus};
use phoenixmldb_status::facts::{self, Heat};
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Modifier, Style};
use ratatui::text::{Line, Span};

/// Height of the panels below the map, with borders.
const PANEL_LINES: u16 = 7;
/// Width of the figures on the right of the map.
const FIGURES_COLUMNS: usize = 20;

fn paint(model: &Model, ink: Ink) -> Style {
    style(model.palette, ink)
}

pub fn draw(model: &Model, cluster: &ClusterSnapshot, area: Rect, buffer: &mut Buffer) {
    let class = Class::of(area.width);
    let layout = Layout::of(model, area.width);
    let wanted = layout.lines(model.nodes().len());
    let legend = u16::from(class > Class::Narrow);
    let below = class > Class::Narrow && area.height >= wanted.min(10) + legend + PANEL_LINES && cluster.formed;
    let panels = if below { PANEL_LINES } else { 0 };
    let map_lines = (area.height - legend - panels).min(wanted);
    map(model, cluster, &layout, Rect { height: map_lines, ..area }, buffer);
    let mut y = area.y + map_lines;
    if below {
        let row = Rect { y, height: panels, ..area };
        y += panels;
        let columns = if class == Class::Wide { 3 } else { 2 };
        let piece = |index: u16| {
            let each = area.width / columns;
            let wide = if index + 1 == columns { area.width - each * (columns - 1) } else { each };
            Rect { x: area.x + each * index, width: wide, ..row }
        };
        balance(model, cluster, piece(0), buffer);
        // With room for two panels, running moves replace the shard under the cursor.
        if columns == 3 {
            moving(model, cluster, piece(1), buffer);
            shard(model, piece(2), buffer);
        } else if cluster.moves.is_empty() {
            shard(model, piece(1), buffer);
        } else {
            moving(model, cluster, piece(1), buffer);
        }
    }
    if legend == 1 {
        let text = format!(" {} ░▒▓█  L leader  f follower  l learner  > moving  ~ lagging  x down", model.heat.name());
        put(buffer, Rect { y, height: 1, ..area }, Line::styled(text, paint(model, Ink::Dim)));
    }
}

/// The lines that the screen needs to show everything.
#[must_use]
pub fn lines_wanted(model: &Model, cluster: &ClusterSnapshot, columns: u16) -> u16 {
    let map = Layout::of(model, columns).lines(model.nodes().len());
    if Class::of(columns) == Class::Narrow { map } else { map + 1 + if cluster.formed { PANEL_LINES } else { 0 } }
}

/// The size of the map's cells, and how many fit.
struct Layout {
    /// Columns for the names of nodes.
    names: usize,
    /// Columns of a cell. 1: the map is dense.
    cell: usize,
    /// Cells in a line.
    in_line: usize,
    /// Lines for each node. Only a dense map has more than one.
    lines_per_node: usize,
    /// Number of shards on the map.
    shards: usize,
    /// Whether there are figures on the right.
    figures: bool,
}

impl Layout {
    fn of(model: &Model, columns: u16) -> Self {
        let room = usize::from(columns).saturating_sub(4);
        let names = model.nodes().iter().map(|node| width(&node.name)).max().unwrap_or(6).clamp(6, 14) + 2;
        let shown = model.shards();
        let shards = shown.len();
        let digits = shown.last().map_or(2, |shard| shard.id.to_string().len().max(2));
        // The figures give way if the map then fits without paging.
        let needed = names + shards * (digits + 2);
        let is_crowded = needed <= room && needed + FIGURES_COLUMNS > room;
        let figures = Class::of(columns) > Class::Narrow && !model.dense && !is_crowded;
        let free = room.saturating_sub(names + if figures { FIGURES_COLUMNS } else { 0 });
        if model.dense {
            let in_line = free.max(1);
            return Self { names, cell: 1, in_line, lines_per_node: shards.div_ceil(in_line).max(1), shards, figures };
        }
        let roomy = (digits + 2).max(5);
        let cell = if shards * roomy <= free { roomy } else { (digits + 2).max(4) };
        Self { names, cell, in_line: (free / cell).max(1), lines_per_node: 1, shards, figures }
    }

    /// The height of the map for this number of nodes.
    fn lines(&self, nodes: usize) -> u16 {
        if self.shards == 0 {
            return 3;
        }
        // A line of titles and two borders. A map that is not dense also has a blank line and two lines of figures.
        let extra = if self.cell == 1 { 3 } else { 6 };
        u16::try_from(nodes.max(1) * self.lines_per_node + extra).unwrap_or(u16::MAX)
    }
}

fn map(model: &Model, cluster: &ClusterSnapshot, layout: &Layout, area: Rect, buffer: &mut Buffer) {
    let shards = model.shards();
    let nodes = model.nodes();
    if shards.is_empty() || nodes.is_empty() {
        let text = match (cluster.shards.is_empty(), nodes.is_empty()) {
            (true, _) => "Shards are placed when bootstrapping completes.",
            (false, true) => "No node matches the filter.",
            (false, false) => "No shard has a fault.",
        };
        let lines = vec![Line::styled(text, paint(model, Ink::Dim))];
        return Panel::new("Shard map").lines(lines).draw(model, area, buffer);
    }
    let at = model.shard_at.min(shards.len() - 1);
    // A map that is not dense shows the page around the cursor.
    let first = if layout.cell == 1 { 0 } else { first_row(at, shards.len(), layout.in_line) };
    let page = &shards[first..(first + layout.in_line * layout.lines_per_node).min(shards.len())];
    let hottest = hottest(model.heat, cluster);
    let inner_lines = usize::from(area.height).saturating_sub(2);
    let figure_lines = if layout.cell == 1 { 0 } else { 3 };
    let node_rows = (inner_lines.saturating_sub(1 + figure_lines) / layout.lines_per_node).max(1);
    let first_node = first_row(model.node_at, nodes.len(), node_rows);
    let mut lines = vec![titles(model, layout, page, first, at)];
    for (row, node) in nodes.iter().enumerate().skip(first_node).take(node_rows) {
        for (index, piece) in page.chunks(layout.in_line).enumerate() {
            let name = if index == 0 { node.name.as_str() } else { "" };
            let under = row == model.node_at && model.interactive;
            let mut spans = vec![Span::styled(
                cell(name, layout.names, false),
                paint(model, if node.state() == NodeStatus::Down { Ink::Bad } else { Ink::Plain }),
            )];
            for (offset, shard) in piece.iter().enumerate() {
                let marked = under && first + index * layout.in_line + offset == at;
                spans.extend(grid_cell(model, cluster, layout, node, shard, hottest, marked));
            }
            if layout.figures && index == 0 {
                spans.push(Span::raw(" ".repeat((layout.in_line - piece.len()) * layout.cell)));
                spans.extend(figures(cluster, node));
            }
            lines.push(Line::from(spans));
        }
    }
    if figure_lines > 0 && lines.len() + figure_lines <= inner_lines {
        lines.push(Line::raw(""));
        lines.push(replicas_line(model, cluster, layout, page));
        lines.push(documents_line(cluster, layout, page));
    }
    let shown = part(first, page.len(), shards.len());
    let selected = shards.get(at).map(|shard| format!("shard {:02}", shard.id)).unwrap_or_default();
    let rows = part(first_node, node_rows.min(nodes.len()), nodes.len());
    let mut right = Vec::new();
    if !rows.is_empty() {
        right.push(format!("nodes {rows}"));
    }
    if !shown.is_empty() {
        right.push(format!("shards {shown}"));
    }
    if model.interactive {
        right.push(selected);
    }
    let right = right.join("  ");
    Panel::new("Shard map  nodes x shards").right(&right).focused(true).lines(lines).draw(model, area, buffer);
}

fn titles(model: &Model, layout: &Layout, page: &[&ShardView], first: usize, at: usize) -> Line<'static> {
    let mut spans = vec![Span::raw(" ".repeat(layout.names))];
    if layout.cell == 1 {
        // The number of every tenth shard stands above its cell.
        let mut line = String::new();
        for (index, shard) in page.iter().take(layout.in_line).enumerate() {
            if index % 10 == 0 && line.len() <= index {
                line.push_str(&" ".repeat(index - line.len()));
                line.push_str(&shard.id.to_string());
            }
        }
        spans.push(Span::styled(line, paint(model, Ink::Dim)));
        return Line::from(spans);
    }
    for (index, shard) in page.iter().enumerate() {
        let number = format!("{:02}", shard.id);
        let marked = first + index == at && model.interactive;
        let ink = match shard.state() {
            _ if marked => Ink::Selected,
            ShardStatus::Ok | ShardStatus::Moving => Ink::Dim,
            ShardStatus::Unavailable | ShardStatus::Inconsistent => Ink::Bad,
            _ => Ink::Warn,
        };
        let padding = layout.cell.saturating_sub(number.len());
        spans.push(Span::styled(number, paint(model, ink)));
        spans.push(Span::raw(" ".repeat(padding)));
    }
    if layout.figures {
        spans.push(Span::raw(" ".repeat((layout.in_line - page.len()) * layout.cell)));
        spans.push(Span::styled("shards  lead   size", paint(model, Ink::Dim)));
    }
    Line::from(spans)
}

/// The highest figure of any shard, which has the darkest shade.
fn hottest(heat: Heat, cluster: &ClusterSnapshot) -> f64 {
    cluster.shards.iter().filter_map(|shard| heat.of(shard, cluster)).fold(0.0, f64::max)
}

/// The shade of a cell, from 0 (none, or not known) to 4.
fn shade(heat: Heat, cluster: &ClusterSnapshot, shard: &ShardView, replica: &ReplicaView, hottest: f64) -> u8 {
    let value = match heat {
        Heat::Lag => Some(replica.lag_entries as f64),
        Heat::Requests | Heat::Size | Heat::Documents => heat.of(shard, cluster),
    };
    match value {
        Some(value) if hottest > 0.0 && value > 0.0 => (value / hottest * 4.0).ceil().clamp(1.0, 4.0) as u8,
        _ => 0,
    }
}

/// A cell: its shade, the role of the replica, and a mark for its state. A dense cell has only the mark, or the role if
/// there is no mark.
fn grid_cell(
    model: &Model,
    cluster: &ClusterSnapshot,
    layout: &Layout,
    node: &NodeView,
    shard: &ShardView,
    hottest: f64,
    marked: bool,
) -> Vec<Span<'static>> {
    let moving = cluster.moves.iter().any(|m| m.shard == shard.id && (m.from == node.name || m.to == node.name));
    let replica = shard.replicas.iter().find(|replica| replica.node == node.name);
    let (role, mark, heat) = match replica {
        None => ("·", if moving { ">" } else { " " }, 0),
        Some(replica) => {
            let role = match replica.role() {
                ReplicaRole::Leader => "L",
                ReplicaRole::Learner => "l",
                _ => "f",
            };
            let mark = match replica.state() {
                ReplicaStatus::Down => "x",
                ReplicaStatus::Unknown => "?",
                _ if moving => ">",
                ReplicaStatus::Lagging => "~",
                _ => " ",
            };
            (role, mark, shade(model.heat, cluster, shard, replica, hottest))
        }
    };
    let ink = match mark {
        "x" => Ink::Bad,
        "~" | "?" | ">" => Ink::Warn,
        _ if replica.is_none() => Ink::Dim,
        _ => Ink::Heat(heat),
    };
    let role_style = match role {
        "L" => paint(model, ink).add_modifier(Modifier::BOLD),
        _ => paint(model, ink),
    };
    let invert = |style: Style| if marked { style.add_modifier(Modifier::REVERSED) } else { style };
    if layout.cell == 1 {
        return vec![Span::styled(if mark == " " { role } else { mark }, invert(role_style))];
    }
    let shade = [" ", "░", "▒", "▓", "█"][usize::from(heat)];
    vec![
        Span::styled(shade, invert(paint(model, Ink::Heat(heat)))),
        Span::styled(role, invert(role_style)),
        Span::styled(mark, invert(paint(model, ink))),
        Span::raw(" ".repeat(layout.cell - 3)),
    ]
}

fn figures(cluster: &ClusterSnapshot, node: &NodeView) -> Vec<Span<'static>> {
    let size = facts::bytes_on(&node.name, cluster).map_or_else(|| UNKNOWN.to_owned(), |sum| bytes(sum as u64));
    vec![Span::raw(format!("{:>6}  {:>4}  {size:>5}", node.shard_copies, node.shard_leaders))]
}

fn replicas_line(model: &Model, cluster: &ClusterSnapshot, layout: &Layout, page: &[&ShardView]) -> Line<'static> {
    let wanted = facts::replicas_wanted(cluster);
    let mut spans = vec![Span::raw(cell("live", layout.names, false))];
    for shard in page {
        let alive = facts::alive(shard);
        let (mark, ink) = match shard.state() {
            ShardStatus::Unavailable => ("x", Ink::Bad),
            _ if alive < wanted => ("!", Ink::Warn),
            _ => (" ", Ink::Plain),
        };
        spans.push(Span::styled(cell(&format!("{alive}{mark}"), layout.cell, false), paint(model, ink)));
    }
    Line::from(spans)
}

fn documents_line(cluster: &ClusterSnapshot, layout: &Layout, page: &[&ShardView]) -> Line<'static> {
    let mut text = cell("docs", layout.names, false);
    for shard in page {
        // One column stays free between neighbours.
        let print = if layout.cell > 4 { short } else { shorter };
        let documents = Heat::Documents.of(shard, cluster).map_or_else(|| UNKNOWN.to_owned(), |n| print(n as u64));
        text.push_str(&cell(&documents, layout.cell - 1, false));
        text.push(' ');
    }
    Line::raw(text)
}

fn balance(model: &Model, cluster: &ClusterSnapshot, area: Rect, buffer: &mut Buffer) {
    let nodes: Vec<&NodeView> = facts::nodes_in_service(cluster).collect();
    let columns = inner_columns(area);
    let threshold = cluster.settings.as_ref().map_or(0.0, |settings| settings.rebalance_threshold);
    let row = |name: &str, values: Vec<Option<f64>>, print: fn(f64) -> String, whole: bool| {
        let known: Vec<f64> = values.iter().copied().flatten().collect();
        let figure = |value: &Option<f64>| value.map_or_else(|| UNKNOWN.to_owned(), print);
        let list = values.iter().map(figure).collect::<Vec<_>>().join(" ");
        if known.len() < values.len() || known.is_empty() {
            return Line::raw(format!("{name:<9}{UNKNOWN}"));
        }
        let skew = facts::skew(&known);
        let spread = known.iter().copied().fold(0.0, f64::max) - known.iter().copied().fold(f64::MAX, f64::min);
        // Leaders and replicas are whole numbers: a difference of one cannot be avoided.
        let uneven = if whole { spread > 1.0 } else { skew > threshold && threshold > 0.0 };
        let (mark, ink) = if uneven && facts::can_rebalance(cluster) { (" !", Ink::Warn) } else { ("", Ink::Plain) };
        let end = format!("  skew {}{mark}", percent(skew * 100.0));
        let room = columns.saturating_sub(9 + 13);
        Line::from(vec![
            Span::raw(format!("{name:<9}{}", cell(&list, room, false))),
            Span::styled(end, paint(model, ink)),
        ])
    };
    let whole = |value: f64| format!("{value:.0}");
    let size = |value: f64| bytes(value as u64);
    let mut lines = vec![
        row("leaders", nodes.iter().map(|node| Some(f64::from(node.shard_leaders))).collect(), whole, true),
        row("replicas", nodes.iter().map(|node| Some(f64::from(node.shard_copies))).collect(), whole, true),
        row("bytes", nodes.iter().map(|node| facts::bytes_on(&node.name, cluster)).collect(), size, false),
    ];
    let requests: Vec<(u32, f64)> =
        cluster.shards.iter().filter_map(|s| Heat::Requests.of(s, cluster).map(|value| (s.id, value))).collect();
    let total: f64 = requests.iter().map(|(_, value)| value).sum();
    let hottest = requests.into_iter().max_by(|a, b| a.1.total_cmp(&b.1));
    lines.push(Line::raw(match hottest {
        Some((id, value)) if total > 0.0 => {
            format!("{:<9}hottest {id:02} = {} of all", "requests", percent(value / total * 100.0))
        }
        _ => format!("{:<9}{UNKNOWN}", "requests"),
    }));
    Panel::new("Balance").lines(lines).draw(model, area, buffer);
}

fn moving(model: &Model, cluster: &ClusterSnapshot, area: Rect, buffer: &mut Buffer) {
    let mut lines = Vec::new();
    for one in &cluster.moves {
        let done = if one.percent > 0.0 {
            format!(" {} {}", percent(one.percent), bar(one.percent / 100.0, 8))
        } else {
            String::new()
        };
        lines.push(Line::raw(format!("{:02}  {} -> {}  {}{done}", one.shard, one.from, one.to, one.step)));
        if !one.reason.is_empty() {
            lines.push(Line::styled(format!("    {}", one.reason), paint(model, Ink::Dim)));
        }
    }
    if lines.is_empty() {
        lines.push(Line::styled("No replicas are moving.", paint(model, Ink::Dim)));
    }
    Panel::new(&format!("Moving ({})", cluster.moves.len())).lines(lines).draw(model, area, buffer);
}

/// The replicas of the shard under the cursor.
fn shard(model: &Model, area: Rect, buffer: &mut Buffer) {
    let Some(shard) = model.shard() else { return };
    let leader = if shard.leader.is_empty() { "none" } else { &shard.leader };
    let names = shard.replicas.iter().map(|replica| width(&replica.node)).max().unwrap_or(4).clamp(4, 14);
    let mut lines = vec![Line::styled(
        format!("{}  {:<8}  {:>9}  {:>5}", cell("NODE", names, false), "ROLE", "APPLIED", "LAG"),
        paint(model, Ink::Dim),
    )];
    for replica in &shard.replicas {
        let (word, ink) = match replica.state() {
            ReplicaStatus::Healthy => (replica.role.as_str(), Ink::Plain),
            ReplicaStatus::Down => ("DOWN", Ink::Bad),
            _ => (replica.state.as_str(), Ink::Warn),
        };
        let known = replica.state() != ReplicaStatus::Unknown && replica.state() != ReplicaStatus::Down;
        let applied = if known { count(replica.applied_index) } else { UNKNOWN.to_owned() };
        let lag = if known && !replica.lag_unknown { short(replica.lag_entries) } else { UNKNOWN.to_owned() };
        lines.push(Line::from(vec![
            Span::raw(format!("{}  ", cell(&replica.node, names, false))),
            Span::styled(format!("{word:<8}"), paint(model, ink)),
            Span::raw(format!("  {applied:>9}  {lag:>5}")),
        ]));
    }
    let title = format!("Shard {:02}", shard.id);
    let right = format!("leader {leader}  term {}", shard.term);
    Panel::new(&title).right(&right).lines(lines).draw(model, area, buffer);
}
