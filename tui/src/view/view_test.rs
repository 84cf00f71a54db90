//! Compares screens with stored ones, as text and with styles. Draws random clusters at random sizes, which must not
//! panic.
//!
//! After an intended change, run `./check --write-golden`, and review the difference.

use super::*;
use crate::event::{Event, Key};
use crate::format::is_obeyed;
use crate::update::update;
use phoenixmldb_client::admin_v1::{
    ClusterSnapshot, LastBackup, NodeCertificate, OperationStep, OperationView, RefusedCall, SecurityView,
};
use phoenixmldb_status::fixture;
use proptest::prelude::*;
use ratatui::Terminal;
use ratatui::backend::{CrosstermBackend, TestBackend};
use std::sync::Arc;

/// A model that has watched a cluster for 16 seconds, with a load that goes up and down.
fn model(screen: Screen, cluster: &ClusterSnapshot) -> Model {
    let mut model = Model::new(1_000, 0);
    model.open(screen);
    for second in 0..16_u64 {
        let mut cluster = cluster.clone();
        let factor = [0.5, 0.7, 0.9, 1.0][(second % 4) as usize];
        for load in cluster.nodes.iter_mut().filter_map(|node| node.load.as_mut()) {
            load.reads_per_s *= factor;
            load.writes_per_s *= factor;
        }
        cluster.taken_ms += second * 1_000;
        for node in cluster.nodes.iter_mut().filter(|node| node.state == "down") {
            node.since_ms += second * 1_000;
        }
        update(&mut model, Event::Seen { at_ms: second * 1_000, cluster: Arc::new(cluster) });
    }
    model
}

fn drawn(model: &Model, columns: u16, lines: u16) -> Buffer {
    let mut terminal = Terminal::new(TestBackend::new(columns, lines)).unwrap();
    terminal.draw(|frame| view(model, frame)).unwrap();
    terminal.backend().buffer().clone()
}

fn screens(screen: Screen, name: &str) {
    let clusters = [
        ("healthy", fixture::healthy()),
        ("degraded", fixture::degraded()),
        ("forming", fixture::forming()),
        ("single", fixture::single()),
        ("large", fixture::large()),
    ];
    for (kind, cluster) in clusters {
        for (columns, lines) in [(160, 48), (80, 24), (60, 20)] {
            let text = plain::text(&drawn(&model(screen, &cluster), columns, lines));
            insta::assert_snapshot!(format!("{name}_{kind}_{columns}x{lines}"), text);
        }
    }
}

#[test]
fn the_largest_cluster_shows_its_down_node_first_and_pages_its_shards() {
    let mut cluster = fixture::cluster(100, 4_096);
    cluster.nodes[86].state = "down".into();
    let overview = plain::text(&drawn(&model(Screen::Overview, &cluster), 80, 24));
    let first_node = overview.lines().skip_while(|line| !line.contains("NODE ")).nth(1).unwrap();
    assert!(first_node.contains("node87") && overview.contains("Nodes (100)"), "{overview}");
    let shards = plain::text(&drawn(&model(Screen::Shards, &cluster), 160, 48));
    assert!(shards.contains("of 100") && shards.contains("of 4096"), "{shards}");
}

fn trusting(security: &str, host: &str, hosts_enforced: bool) -> ClusterSnapshot {
    let view = SecurityView { trusted_hosts: vec![host.into()], hosts_enforced, ..SecurityView::default() };
    ClusterSnapshot { security: security.into(), security_details: Some(view), ..fixture::healthy() }
}

#[test]
fn a_cluster_is_unsecured_only_if_strangers_can_use_it() {
    let login = "clients, login; callers without one are refused";
    for (cluster, badge, hint) in [
        (trusting("peers", "10.0.0.0/8", true), "security: peers  ", "hosts: loopback, members, 10.0.0.0/8 "),
        (trusting("peers", "::/0", true), "UNSECURED  ", "next: phoenixmldb-cluster allow --undo"),
        (trusting("open", "10.0.0.7", false), "UNSECURED  ", "next: phoenixmldb-cluster finalize"),
        (trusting(login, "0.0.0.0/0", true), "security: clients, login  ", "Level: clients, login"),
    ] {
        let text = plain::text(&drawn(&model(Screen::Security, &cluster), 160, 48));
        assert!(text.lines().next().unwrap().contains(badge) && text.contains(hint), "{text}");
        assert_eq!(text.contains("Trusted hosts"), cluster.security != login, "{text}");
    }
}

#[test]
fn a_split_is_shown_and_shard_numbers_may_have_gaps() {
    let mut cluster = fixture::healthy();
    cluster.shards.iter_mut().for_each(|shard| shard.id = 3 * shard.id + 40);
    let step =
        OperationStep { group: "shard 40".into(), to: "90, 91".into(), percent: 41.0, ..OperationStep::default() };
    cluster.operations = vec![OperationView {
        id: "split".into(),
        kind: "split".into(),
        state: "running".into(),
        all: 1,
        steps: vec![step],
        ..OperationView::default()
    }];
    let text = |screen| plain::text(&drawn(&model(screen, &cluster), 160, 48));
    let overview = text(Screen::Overview);
    assert!(overview.contains("0 of 1 shard added; shard 40 -> 90, 91 41%"), "{overview}");
    let shards = text(Screen::Shards);
    assert!(shards.contains("shard 40") && shards.contains("85"), "{shards}");
}

/// A cluster that is being closed: one certificate ends soon, one node has none, and a stranger chooses his own name.
fn closing() -> ClusterSnapshot {
    let cluster = fixture::healthy();
    let node = |node: &str, days: u64, obstacle: &str| NodeCertificate {
        node: node.into(),
        ends_ms: cluster.taken_ms + days * 86_400_000,
        obstacle: obstacle.into(),
        plain_clients: (days == 300).then(|| "10.0.0.7".to_owned()).into_iter().collect(),
        anonymous_clients: (days == 3).then(|| "10.0.0.8".to_owned()).into_iter().collect(),
    };
    let refused = |user: &str, call: &str, code: &str| RefusedCall {
        time_ms: cluster.taken_ms,
        node: "node1".into(),
        user: user.into(),
        address: "10.0.0.9:4711".into(),
        call: call.into(),
        code: code.into(),
    };
    let view = SecurityView {
        level: "tls".into(),
        trusted_hosts: vec!["10.0.0.8".into()],
        hosts_enforced: true,
        nodes: vec![node("node1", 300, ""), node("node2", 3, ""), node("node3", 0, "it has no certificate yet")],
        refusals: vec![refused("bob", "PutDocument", "PERMISSION_DENIED"), refused("", "\u{1b}[2J", "UNAUTHENTICATED")],
        ..SecurityView::default()
    };
    let security = "tls, users; callers without a login have the role anonymous".into();
    ClusterSnapshot { security, security_details: Some(view), ..cluster }
}

#[test]
fn the_screen_about_security() {
    let open = ClusterSnapshot { security: "open".into(), ..fixture::healthy() };
    for (name, cluster) in [("security_open", open), ("security_closing", closing())] {
        let text = plain::text(&drawn(&model(Screen::Security, &cluster), 100, 24));
        assert!(!text.chars().any(is_obeyed), "{text:?}");
        insta::assert_snapshot!(name, text);
    }
}

#[test]
fn the_screen_about_queries() {
    let mut model = model(Screen::Queries, &fixture::overloaded());
    update(&mut model, Event::Statistics(Ok(Arc::new(fixture::query_statistics()))));
    update(&mut model, Event::Key(Key::Down));
    for (columns, lines) in [(160, 20), (80, 24), (60, 12)] {
        let text = plain::text(&drawn(&model, columns, lines));
        assert!(!text.chars().any(is_obeyed), "{text:?}");
        insta::assert_snapshot!(format!("queries_{columns}x{lines}"), text);
    }
    for key in "ssss/stock".chars().map(Key::Char).chain([Key::Enter]) {
        update(&mut model, Event::Key(key));
    }
    assert_eq!(model.command(), "queries --top --sort conflicts");
    let text = plain::text(&drawn(&model, 80, 24));
    assert!(text.contains("CONFLICTS") && text.contains("replace") && !text.contains("portal"), "{text}");
    update(&mut model, Event::Statistics(Err("no node \u{1b}reachable".into())));
    assert!(plain::text(&drawn(&model, 80, 24)).contains("~ no node reachable"));
}

#[test]
fn the_overview() {
    screens(Screen::Overview, "overview");
}

#[test]
fn the_shard_map() {
    screens(Screen::Shards, "shards");
}

#[test]
fn styles_of_the_overview() {
    insta::assert_debug_snapshot!(drawn(&model(Screen::Overview, &fixture::degraded()), 120, 30));
}

#[test]
fn styles_of_the_shard_map() {
    insta::assert_debug_snapshot!(drawn(&model(Screen::Shards, &fixture::degraded()), 120, 24));
}

#[test]
fn help_dense_cells_and_a_filter() {
    let mut model = model(Screen::Shards, &fixture::large());
    for key in ['z', '/', 'n', '2'] {
        update(&mut model, Event::Key(Key::Char(key)));
    }
    insta::assert_snapshot!("dense_and_typing", plain::text(&drawn(&model, 100, 24)));
    update(&mut model, Event::Key(Key::Esc));
    update(&mut model, Event::Key(Key::Char('?')));
    insta::assert_snapshot!("help", plain::text(&drawn(&model, 100, 24)));
}

#[test]
fn a_lost_cluster_is_shown_as_stale() {
    let mut model = model(Screen::Overview, &fixture::healthy());
    update(&mut model, Event::Lost { at_ms: 16_000, reason: "10.0.0.1:5432: connection refused".into() });
    update(&mut model, Event::Tick { at_ms: 27_000 });
    let buffer = drawn(&model, 120, 24);
    let text = plain::text(&buffer);
    assert!(text.contains("STALE 12s") && text.contains("no update for 12s"), "{text}");
    assert!(text.lines().next().unwrap().contains("~ UNKNOWN"), "{text}");
    // Everything below the first line is dim, so that nobody takes it for current.
    let dim = |y: u16| buffer.cell((10, y)).unwrap().modifier.contains(Modifier::DIM);
    assert!(!dim(0) && (1..23).all(dim));
}

#[test]
fn eighty_columns_show_all_shards_the_backup_and_the_warning() {
    let healthy = fixture::healthy();
    let last_backup = Some(LastBackup { at_ms: healthy.taken_ms - 3_600_000, ..LastBackup::default() });
    let cluster = ClusterSnapshot { security: "open".into(), last_backup, ..healthy };
    let text = plain::text(&drawn(&model(Screen::Overview, &cluster), 80, 24));
    assert!(text.contains("UNSECURED") && text.contains("backup 1h00m ago"), "{text}");
    let text = plain::text(&drawn(&model(Screen::Shards, &cluster), 80, 24));
    assert!(text.contains("14  15") && !text.contains("of 16"), "{text}");
}

#[test]
fn a_large_overview_includes_the_shard_map() {
    let text = plain::text(&drawn(&model(Screen::Overview, &fixture::healthy()), 160, 48));
    assert!(text.contains("Shard map") && text.contains("Events ("), "{text}");
}

#[test]
fn no_screen_warns_of_skew_while_a_node_is_missing() {
    for state in ["suspect", "down"] {
        let mut cluster = fixture::degraded();
        cluster.nodes[2].state = state.into();
        let text = plain::text(&drawn(&model(Screen::Overview, &cluster), 160, 48));
        assert!(text.contains("skew 12%") && !text.contains("12% !") && !text.contains("unbalanced"), "{text}");
    }
}

#[test]
fn a_database_on_one_machine_is_well() {
    let text = plain::text(&drawn(&model(Screen::Overview, &fixture::alone()), 100, 24));
    assert!(text.contains("All good. 16 shards x1, 1 node.") && !text.contains("more data node"), "{text}");
    // Nor does the map mark shards that lack replicas.
    let text = plain::text(&drawn(&model(Screen::Shards, &fixture::alone()), 100, 24));
    assert!(!text.contains("1!"), "{text}");
}

#[test]
fn before_the_first_answer_the_reason_is_shown() {
    let mut model = Model::new(1_000, 0);
    update(&mut model, Event::Lost { at_ms: 500, reason: "no node reachable: 127.0.0.1:1 (refused)".into() });
    update(&mut model, Event::Tick { at_ms: 3_000 });
    insta::assert_snapshot!("connecting", plain::text(&drawn(&model, 80, 12)));
}

#[test]
fn an_unknown_figure_is_a_dash() {
    let mut cluster = fixture::healthy();
    for node in &mut cluster.nodes {
        node.load = None;
    }
    for shard in &mut cluster.shards {
        (shard.documents, shard.bytes, shard.requests_per_s) = (0, 0, 0.0);
    }
    insta::assert_snapshot!("unmeasured_overview", plain::text(&drawn(&model(Screen::Overview, &cluster), 120, 24)));
    insta::assert_snapshot!("unmeasured_shards", plain::text(&drawn(&model(Screen::Shards, &cluster), 120, 24)));
}

#[test]
fn ascii_is_ascii() {
    for screen in [Screen::Overview, Screen::Shards] {
        for cluster in fixture::all() {
            let mut model = model(screen, &cluster);
            model.ascii = true;
            let text = plain::text(&drawn(&model, 100, 30));
            assert!(text.is_ascii(), "{text}");
        }
    }
    let mut model = model(Screen::Shards, &fixture::degraded());
    model.ascii = true;
    insta::assert_snapshot!("ascii", plain::text(&drawn(&model, 80, 24)));
}

#[test]
fn control_characters_do_not_reach_the_terminal() {
    let mut cluster = fixture::degraded();
    cluster.events[0].text = "\u{1b}[2Jgone\u{7}\nand\ta tab".into();
    cluster.nodes[1].state = "sus\u{1b}]0;title\u{7}pect".into();
    cluster.nodes[0].state = "\u{202e}yhtlaeh".into();
    for screen in [Screen::Overview, Screen::Shards] {
        let text = plain::text(&drawn(&model(screen, &cluster), 160, 48));
        assert!(!text.chars().any(is_obeyed) && !text.contains('\t'), "{text:?}");
    }
}

/// With `NO_COLOR` the library writes a colour as a full reset, which also ends bold and reversed text. So no colour
/// may be set, and the row under the cursor has to be reversed in the bytes that reach the terminal.
#[test]
fn without_colours_only_modifiers_are_written() {
    let mut model = model(Screen::Overview, &fixture::degraded());
    model.palette = crate::theme::Palette::Mono;
    let bytes = |model: &Model| {
        let mut written = Vec::new();
        {
            let viewport = ratatui::Viewport::Fixed(Rect::new(0, 0, 100, 24));
            let options = ratatui::TerminalOptions { viewport };
            let mut terminal = Terminal::with_options(CrosstermBackend::new(&mut written), options).unwrap();
            terminal.draw(|frame| view(model, frame)).unwrap();
        }
        String::from_utf8(written).unwrap()
    };
    crossterm::style::force_color_output(false);
    let plain = bytes(&model);
    crossterm::style::force_color_output(true);
    let size = |cells| std::num::NonZeroU16::new(cells).unwrap();
    let mut screen = vt100::Parser::new(size(24), size(100), 0);
    screen.process(plain.as_bytes());
    let cells = || (0..24).flat_map(|y| (0..100).map(move |x| (y, x)));
    let cell = |(y, x): (u16, u16)| screen.screen().cell(y, x).unwrap();
    assert!(
        cells().all(|at| cell(at).fgcolor() == vt100::Color::Default && cell(at).bgcolor() == vt100::Color::Default)
    );
    let row = screen.screen().rows(0, 100).position(|row| row.contains("> ! node3")).unwrap() as u16;
    assert!((2..98).all(|x| cell((row, x)).inverse()), "the row under the cursor is reversed:\n{plain:?}");
    assert!(cells().any(|at| cell(at).bold()));
    // With colours the same frame sets some. So the check above can fail.
    model.palette = crate::theme::Palette::Default;
    assert!(bytes(&model).contains("\u{1b}[38;5;"));
}

fn any_cluster() -> impl Strategy<Value = ClusterSnapshot> {
    let word = "[a-zé日\\-\u{1b}. ]{0,30}";
    let state = prop_oneof!["healthy|down|lagging|suspect|joining|unknown", word];
    (0_usize..12, 0_u32..80, prop::collection::vec((word, state, any::<u64>(), any::<f64>()), 12), any::<[bool; 4]>())
        .prop_map(|(nodes, shards, words, [formed, quorum, empty, moving])| {
            let mut cluster = if moving { fixture::degraded() } else { fixture::cluster(nodes.max(1), shards) };
            cluster.security_details = closing().security_details.filter(|_| moving);
            cluster.formed = formed;
            cluster.quorum = quorum;
            if empty {
                cluster.shards.clear();
            }
            cluster.nodes.truncate(nodes);
            for (node, (name, state, number, figure)) in cluster.nodes.iter_mut().zip(&words) {
                node.name.clone_from(name);
                node.state.clone_from(state);
                (node.since_ms, node.lag_entries, node.uptime_s) = (*number, *number, *number / 1_000);
                if let Some(load) = &mut node.load {
                    (load.reads_per_s, load.read_p99_ms, load.cpu_percent) = (*figure, *figure, *figure);
                    (load.disk_used_bytes, load.data_bytes) = (*number, *number);
                }
            }
            for (shard, (name, state, number, figure)) in cluster.shards.iter_mut().zip(words.iter().cycle()) {
                shard.leader.clone_from(name);
                shard.state.clone_from(state);
                (shard.documents, shard.bytes, shard.requests_per_s) = (*number >> 8, *number >> 8, *figure);
            }
            cluster
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_cluster_is_drawn_at_any_size(
        cluster in any_cluster(),
        (columns, lines) in (1_u16..=200, 1_u16..=60),
        keys in prop::collection::vec(prop_oneof![
            prop::sample::select("1234sSFhzC?/p<>ynode!".chars().map(Key::Char).collect::<Vec<_>>()),
            prop::sample::select(vec![Key::Tab, Key::Up, Key::Down, Key::Left, Key::Right, Key::Enter, Key::Esc]),
        ], 0..12),
        ascii: bool,
        interactive: bool,
    ) {
        let mut model = Model::new(1_000, 0);
        (model.ascii, model.interactive) = (ascii, interactive);
        update(&mut model, Event::Seen { at_ms: 0, cluster: Arc::new(cluster.clone()) });
        update(&mut model, Event::Statistics(Ok(Arc::new(fixture::query_statistics()))));
        for key in keys {
            update(&mut model, Event::Key(key));
        }
        update(&mut model, Event::Seen { at_ms: 1_000, cluster: Arc::new(cluster) });
        let buffer = drawn(&model, columns, lines);
        prop_assert_eq!(buffer.area, Rect::new(0, 0, columns, lines));
        prop_assert!(lines_wanted(&model, columns) <= PLAIN_LINES_MAX);
    }
}
