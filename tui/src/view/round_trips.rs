//! The overview's panel of round-trip times between nodes. It appears once a node has reported any.

use super::panel::Panel;
use crate::format::{cell, cut, latency, width};
use crate::model::Model;
use crate::theme::{Ink, style};
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView};
use phoenixmldb_client::states::NodeStatus;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::text::{Line, Span};

/// The lines of a panel that its border takes.
const BORDER_LINES: u16 = 2;

/// Widest node name, in columns, as in the table of nodes.
const NAME_COLUMNS_MAX: usize = 20;

/// The nodes with current measurements. Those of a node that is down are left over from its last heartbeat.
fn measuring(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    cluster.nodes.iter().filter(|node| node.state() != NodeStatus::Down && !node.round_trips.is_empty())
}

/// The height of the panel if `room` lines are free; 0 if it is empty or does not fit.
#[must_use]
pub fn height(cluster: &ClusterSnapshot, room: u16) -> u16 {
    let rows = u16::try_from(measuring(cluster).count()).unwrap_or(u16::MAX).min(room.saturating_sub(BORDER_LINES));
    if rows == 0 { 0 } else { rows + BORDER_LINES }
}

/// Draws one line per node. A time above the heartbeat interval is marked, because it can cause elections.
pub fn draw(model: &Model, cluster: &ClusterSnapshot, area: Rect, buffer: &mut Buffer) {
    let heartbeat_ms = cluster.settings.as_ref().map(|settings| settings.heartbeat_ms).filter(|ms| *ms > 0);
    let heartbeat_ms = heartbeat_ms.map_or(f64::INFINITY, f64::from);
    let name_columns = measuring(cluster).map(|node| width(&node.name)).max().unwrap_or(0).min(NAME_COLUMNS_MAX);
    let line = |node: &NodeView| {
        let mut spans = vec![Span::raw(cell(&node.name, name_columns, false)), Span::raw(" to")];
        let mut trips: Vec<_> = node.round_trips.iter().collect();
        // Slow peers come first, so that they stay visible when the line is cut.
        trips.sort_by_key(|trip| std::cmp::Reverse(trip.time_ms > heartbeat_ms));
        for trip in trips {
            let (mark, ink) = if trip.time_ms > heartbeat_ms { ("~", Ink::Warn) } else { (" ", Ink::Plain) };
            let text = format!(" {mark} {} {:>6}", cut(&trip.peer, NAME_COLUMNS_MAX), latency(trip.time_ms));
            spans.push(Span::styled(text, style(model.palette, ink)));
        }
        Line::from(spans)
    };
    Panel::new("Round-trip times").lines(measuring(cluster).map(line).collect()).draw(model, area, buffer);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::plain;
    use phoenixmldb_client::admin_v1::PeerRoundTrip;
    use phoenixmldb_status::fixture;

    #[test]
    fn every_peer_is_listed_and_slow_ones_are_marked() {
        let mut cluster = fixture::healthy();
        assert_eq!(height(&cluster, 20), 0);
        cluster.settings.as_mut().unwrap().heartbeat_ms = 50;
        let trip = |peer: &str, time_ms| PeerRoundTrip { peer: peer.to_owned(), time_ms };
        cluster.nodes[0].round_trips = vec![trip("node2", 0.4), trip("node3", 800.0)];
        assert_eq!([2, 20].map(|room| height(&cluster, room)), [0, 3]);
        let area = Rect::new(0, 0, 60, 3);
        let mut buffer = Buffer::empty(area);
        draw(&Model::new(1_000, 0), &cluster, area, &mut buffer);
        let text = plain::text(&buffer);
        assert!(text.contains("node1 to ~ node3  800ms   node2  0.4ms"), "{text}");
    }
}
