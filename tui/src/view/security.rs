//! The screen about security: the level, the trusted hosts, the certificates of the nodes, the callers that the next levels
//! would shut out, and the calls that were refused last.

use super::panel::Panel;
use crate::format::{cell, span, time, width};
use crate::limits::CERTIFICATE_WARN_MS;
use crate::model::Model;
use crate::theme::{Ink, style};
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeCertificate, RefusedCall, SecurityView};
use phoenixmldb_status::trusted_hosts;
use phoenixmldb_types::Network;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::text::Line;

/// The lines of a panel that its border takes.
const BORDER: usize = 2;

fn or_none(model: &Model, lines: Vec<Line<'static>>) -> Vec<Line<'static>> {
    if lines.is_empty() { vec![Line::styled("none", style(model.palette, Ink::Dim))] } else { lines }
}

/// Whether the cluster has no users, and serves hosts that nobody has chosen. An empty cluster has nothing to disclose.
pub(super) fn is_unsecured(cluster: &ClusterSnapshot) -> bool {
    // What follows a semicolon is about users. A node of 0.6.0 sends no details at the level open.
    let has_users = cluster.security.contains(';');
    let is_everything = |host: &String| host.parse().is_ok_and(|network: Network| network.is_everything());
    cluster.security_details.as_ref().map_or(cluster.security == "open", |view| {
        !has_users && (!view.hosts_enforced && cluster.formed || view.trusted_hosts.iter().any(is_everything))
    })
}

fn access(model: &Model, cluster: &ClusterSnapshot) -> Vec<Line<'static>> {
    let mut lines = vec![Line::raw(match cluster.security.as_str() {
        "" => "Level: unknown without a control leader".to_owned(),
        level => format!("Level: {level}"),
    })];
    let view = cluster.security_details.as_ref();
    if let Some(view) = view.filter(|_| !cluster.security.contains("login;")) {
        lines.push(Line::raw(format!("Trusted hosts: {}", trusted_hosts(view))));
    }
    if is_unsecured(cluster) {
        let (who, next) = match view {
            Some(view) if view.hosts_enforced || !cluster.formed => ("any host", "allow --undo NETWORK"),
            _ => ("any private host", "finalize"),
        };
        let warning = format!("~ {who} can read and change all data; next: {} {next}", model.program);
        lines.push(Line::styled(warning, style(model.palette, Ink::Warn)));
    }
    lines
}

fn certificates(model: &Model, view: &SecurityView, now_ms: u64) -> Vec<Line<'static>> {
    let columns = view.nodes.iter().map(|node| width(&node.node)).max().unwrap_or(0);
    let row = |node: &NodeCertificate| {
        let left_ms = node.ends_ms.saturating_sub(now_ms);
        let (mark, ink, text) = match left_ms {
            _ if !node.obstacle.is_empty() => ('~', Ink::Warn, node.obstacle.clone()),
            0 => ('!', Ink::Bad, "expired".to_owned()),
            1..CERTIFICATE_WARN_MS => ('~', Ink::Warn, format!("expires in {}", span(left_ms))),
            _ => (' ', Ink::Good, format!("expires in {}", span(left_ms))),
        };
        let line =
            Line::styled(format!("{mark} {}  {text}", cell(&node.node, columns, false)), style(model.palette, ink));
        (!model.faults_only || mark != ' ').then_some(line)
    };
    let nodes = view.nodes.iter().filter(|node| view.level != "open" && model.filter.shows(&[&node.node]));
    or_none(model, nodes.filter_map(row).collect())
}

fn callers(model: &Model, view: &SecurityView) -> Vec<Line<'static>> {
    let of = |node: &NodeCertificate| {
        let ways = [("encryption", &node.plain_clients), ("authentication", &node.anonymous_clients)];
        let all = ways.into_iter().flat_map(|(lacks, clients)| clients.iter().map(move |client| (lacks, client)));
        let shown = all.filter(|(_, client)| model.filter.shows(&[&node.node, client]));
        shown
            .map(|(lacks, client)| Line::raw(format!("~ {client} calls {} without {lacks}", node.node)))
            .collect::<Vec<_>>()
    };
    or_none(model, view.nodes.iter().flat_map(of).collect())
}

fn refusals(model: &Model, view: &SecurityView) -> Vec<Line<'static>> {
    let row = |RefusedCall { time_ms, node, user, address, call, code }: &RefusedCall| {
        let who = if user.is_empty() { "anonymous" } else { user };
        let line = Line::raw(format!("{} {code} {call}: {who} from {address} at {node}", time(*time_ms)));
        model.filter.shows(&[node, user, address, call, code]).then_some(line)
    };
    or_none(model, view.refusals.iter().filter_map(row).collect())
}

/// The titles of the panels, each with its lines.
fn panels(model: &Model, cluster: &ClusterSnapshot) -> Vec<(&'static str, Vec<Line<'static>>)> {
    let mut panels = vec![("Access", access(model, cluster))];
    if let Some(view) = &cluster.security_details {
        panels.push(("Certificates", certificates(model, view, cluster.taken_ms)));
        panels.push(("Insecure clients", callers(model, view)));
        panels.push(("Recent rejections", refusals(model, view)));
    }
    panels
}

#[must_use]
pub fn lines_wanted(model: &Model, cluster: &ClusterSnapshot) -> u16 {
    let lines: usize = panels(model, cluster).iter().map(|(_, lines)| lines.len() + BORDER).sum();
    u16::try_from(lines).unwrap_or(u16::MAX - 2)
}

pub fn draw(model: &Model, cluster: &ClusterSnapshot, mut area: Rect, buffer: &mut Buffer) {
    let panels = panels(model, cluster);
    let mut later: Vec<usize> = panels.iter().map(|(_, lines)| lines.len() + BORDER).collect();
    for (title, lines) in panels {
        // Each panel leaves the later ones what they need, or their equal shares.
        let (wanted, room) = (later.remove(0), usize::from(area.height));
        let share = room / (later.len() + 1);
        let kept: usize = later.iter().map(|wanted| share.min(*wanted)).sum();
        let height = u16::try_from(wanted.min(room - kept)).unwrap_or(area.height);
        Panel::new(title).lines(lines).draw(model, Rect { height, ..area }, buffer);
        (area.y, area.height) = (area.y + height, area.height - height);
    }
}
