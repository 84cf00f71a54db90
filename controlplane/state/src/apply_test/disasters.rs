//! Commands that record losses, and undo deletions.

use super::*;

fn placed() -> ClusterState {
    let mut state = formed();
    for command in [register("node1", 1), register("node2", 2), place("node1", 1), create("orders", false, false)] {
        assert!(!matches!(apply(&mut state, &command), Outcome::Refused(_)));
    }
    state
}

#[test]
fn commands_keep_their_encoding_and_an_undeletion_is_repaired() {
    let mut state = placed();
    apply(&mut state, &Command::CompleteIndexes { all: Vec::new(), known_by_all: 13, now_ms: 20 });
    for (line, awaits_repair) in [
        (
            r#"{"recordLoss":{"loss":{"shards":[1],"restarts":[],"oracle":null,"abandoned":[],"intact_until":5,"resumed_at":9},"now_ms":30}}"#,
            true,
        ),
        (r#"{"deleteContainer":{"name":"orders","if_exists":false,"at":10,"now_ms":31}}"#, true),
        (r#"{"recordRepair":{"timeline":30,"now_ms":32}}"#, false),
        (r#"{"purgeContainers":{"deletions":[99],"lacks_space":false,"now_ms":33}}"#, false),
        (r#"{"giveUpSplit":{"reason":"no space","now_ms":34}}"#, false),
        (r#"{"undeleteContainer":{"container":1,"name":"old","now_ms":35}}"#, true),
    ] {
        let command: Command = serde_json::from_str(line).unwrap();
        assert_eq!(command.generation(), 13);
        assert!(!matches!(apply(&mut state, &command), Outcome::Refused(_)), "{line}");
        assert_eq!(state.shards.awaits_repair(), awaits_repair, "{line}");
    }
}

#[test]
fn a_loss_under_an_earlier_release_is_repaired_after_the_upgrade() {
    let mut state = placed();
    state.shards.begin_timeline(30);
    for (known_by_all, awaits_repair) in [(12, false), (13, true)] {
        apply(&mut state, &Command::CompleteIndexes { all: Vec::new(), known_by_all, now_ms: 40 });
        assert_eq!(state.shards.awaits_repair(), awaits_repair);
    }
}
