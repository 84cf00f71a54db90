//! Writes that meet other transactions, and messages that arrive late.

use super::{
    LIMIT, SHORT, begin_replacing, coordinator, decide, eventually, prepare, prepare_in, propose, put, roll_back,
    shard_of, text, with_cluster,
};
use phoenixmldb_coordinator::documents::PutRequest;
use phoenixmldb_coordinator::{BeginRequest, Isolation, ReadConsistency, TransactionOutcome};
use phoenixmldb_shard::txn::TxnStatus;
use phoenixmldb_shard::{Outcome, Refusal, SessionStamp};
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::idempotency::IdempotencyKey;
use phoenixmldb_types::{Code, MediaType, Metadata, SessionId, content_type};
use std::time::Duration;
use tokio::time::Instant;

#[test]
fn a_refusal_counts_as_a_read_in_a_serializable_transaction() {
    with_cluster(|world| async move {
        let coordinator = coordinator(&world, 1);
        eventually(|| async { coordinator.put_document(put(CONTAINER, "a.xml", "<a/>", true), LIMIT).await.ok() })
            .await;
        let request = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
        let by_put = coordinator.begin(request, LIMIT).await.unwrap().handle;
        let refused = coordinator.put_in(by_put, put(CONTAINER, "a.xml", "<b/>", false), LIMIT).await.unwrap_err();
        assert_eq!(refused.code(), Code::DocumentExists);
        coordinator.put_in(by_put, put(CONTAINER, "there.xml", "<yes/>", true), LIMIT).await.unwrap();
        coordinator.delete_document(CONTAINER, "a.xml", None, false, None, LIMIT).await.unwrap();
        assert_eq!(coordinator.commit(by_put, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
    });
}

#[test]
fn a_repeated_commit_does_not_conflict_with_later_locks() {
    with_cluster(|world| async move {
        let coordinator = coordinator(&world, 1);
        let (txn, commit) = begin_replacing(&coordinator, "a.xml").await;
        let shard = shard_of(&coordinator, "a.xml");
        // The command is applied, but its answer is lost.
        let first = propose(&world, shard, commit).await;
        prepare(&world, "a.xml", &[shard]).await;
        let done = coordinator.commit(txn, LIMIT).await.unwrap();
        assert_eq!(first, Outcome::Transaction(TxnStatus::Committed { commit_ts: done.commit_ts }));
        let committed = TransactionOutcome::Committed { commit_ts: done.commit_ts, shards: vec![shard] };
        assert_eq!(coordinator.outcome(txn, false, LIMIT).await.unwrap(), committed);
    });
}

#[test]
fn a_late_message_cannot_commit_a_refused_transaction() {
    with_cluster(|world| async move {
        let coordinator = coordinator(&world, 1);
        let (txn, commit) = begin_replacing(&coordinator, "a.xml").await;
        let shard = shard_of(&coordinator, "a.xml");
        let winner = prepare(&world, "a.xml", &[shard]).await;
        assert_eq!(coordinator.commit(txn, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
        roll_back(&world, winner).await;
        assert_eq!(propose(&world, shard, commit).await, Outcome::Refused(Refusal::Ended));
        assert_eq!(text(&coordinator, CONTAINER, "a.xml").await.unwrap().as_deref(), Some("<a/>"));
    });
}

#[test]
fn a_late_message_cannot_apply_a_refused_put() {
    with_cluster(|world| async move {
        let write = |node: usize, content: &'static str, sequence| {
            let stamp = SessionStamp::new(SessionId(7), sequence, 1);
            let (coordinator, put) = (coordinator(&world, node), put(CONTAINER, "a.xml", content, true));
            async move { coordinator.put_document(PutRequest { stamp: Some(stamp), ..put }, SHORT).await }
        };
        eventually(|| async { write(1, "<a/>", 1).await.ok() }).await;
        let holder = prepare(&world, "a.xml", &[shard_of(&coordinator(&world, 1), "a.xml")]).await;
        let refused = write(1, "<late/>", 2).await.unwrap_err();
        assert_eq!(
            (refused.code(), refused.help().as_str()),
            (Code::TxnConflict, "nothing was written; retry the write, with a new write id if it had one")
        );
        assert!(refused.to_string().contains(&holder.handle().to_string()), "{refused}");
        roll_back(&world, holder).await;
        write(1, "<b/>", 3).await.unwrap();
        // A copy of the refused put arrives late, through another node.
        assert_eq!(write(2, "<late/>", 2).await.unwrap_err().code(), Code::TxnConflict);
        assert_eq!(text(&coordinator(&world, 1), CONTAINER, "a.xml").await.unwrap().as_deref(), Some("<b/>"));
    });
}

#[test]
fn retries_of_a_write_in_flight_are_not_logged_again() {
    with_cluster(|world| async move {
        const ATTEMPTS: u64 = 20;
        let here = &coordinator(&world, 1);
        let write = |sequence| {
            let stamp = Some(SessionStamp::new(SessionId(7), sequence, 1));
            here.put_document(PutRequest { stamp, ..put(CONTAINER, "a.xml", "<a/>", true) }, LIMIT)
        };
        eventually(|| async { write(1).await.ok() }).await;
        let group = world.leader_of(phoenixmldb_types::GroupId::shard(shard_of(here, "a.xml"))).unwrap();
        let before = group.status().last_index;
        let answers = futures::future::try_join_all((0..ATTEMPTS).map(|_| write(2))).await.unwrap();
        assert!(answers.iter().all(|answer| answer.stored.version == answers[0].stored.version));
        // The leader also appends entries of its own.
        let appended = group.status().last_index - before;
        assert!(appended < ATTEMPTS / 2, "{appended}");
    });
}

#[test]
fn a_partitioned_node_rejects_writes_to_every_shard_within_a_second() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        // The node has replicas of some of these shards only.
        let names: Vec<String> = (0..20).map(|number| format!("{number}.xml")).collect();
        for name in &names {
            eventually(|| async { here.put_document(put(CONTAINER, name, "<a/>", true), LIMIT).await.ok() }).await;
        }
        world.network.isolate(&[1]);
        let node = world.running(0).unwrap();
        eventually(|| async { node.groups.all().iter().all(|group| group.is_cut_off()).then_some(()) }).await;
        for name in &names {
            let begun = tokio::time::Instant::now();
            let error = here.put_document(put(CONTAINER, name, "<b/>", true), LIMIT).await.unwrap_err();
            assert_eq!(error.code(), Code::NoQuorum, "{error}");
            assert!(begun.elapsed().as_millis() < 1_000, "{:?}", begun.elapsed());
        }
        world.network.heal();
        let other = coordinator(&world, 2);
        for name in &names {
            let found = eventually(|| async { text(&other, CONTAINER, name).await.ok() }).await;
            assert_eq!(found.as_deref(), Some("<a/>"));
        }
    });
}

#[test]
fn a_put_waits_for_a_lock_and_happens_once() {
    with_cluster(|world| async move {
        let write = |node: usize, sequence| {
            let stamp = SessionStamp::new(SessionId(7), sequence, 1);
            let (coordinator, put) = (coordinator(&world, node), put(CONTAINER, "a.xml", "<a/>", true));
            async move { coordinator.put_document(PutRequest { stamp: Some(stamp), ..put }, LIMIT).await }
        };
        eventually(|| async { write(1, 1).await.ok() }).await;
        // The coordinator of this transaction is dead, so the document is free after the deadline.
        prepare(&world, "a.xml", &[shard_of(&coordinator(&world, 1), "a.xml")]).await;
        let version = write(1, 2).await.unwrap().stored.version;
        assert_eq!(write(2, 2).await.unwrap().stored.version, version);
        assert_eq!(text(&coordinator(&world, 1), CONTAINER, "a.xml").await.unwrap().as_deref(), Some("<a/>"));
    });
}

#[test]
fn a_put_checks_its_version_after_waiting_for_a_lock() {
    with_cluster(|world| async move {
        let coordinator = &coordinator(&world, 1);
        let write = |if_version| {
            let put = PutRequest { if_version, ..put(CONTAINER, "a.xml", "<a/>", true) };
            async move { coordinator.put_document(put, LIMIT).await }
        };
        let version = eventually(|| async { write(None).await.ok() }).await.stored.version.0;
        let shard = shard_of(coordinator, "a.xml");
        let holder = prepare(&world, "a.xml", &[shard]).await;
        let commits = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            decide(&world, holder).await
        };
        let (refused, _) = tokio::join!(write(Some(version)), commits);
        assert_eq!(refused.unwrap_err().code(), Code::VersionConflict, "the transaction has deleted it");
        let holder = prepare(&world, "a.xml", &[shard]).await;
        let rolls_back = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            roll_back(&world, holder).await;
        };
        let (written, ()) = tokio::join!(write(Some(0)), rolls_back);
        assert!(written.is_ok(), "{written:?}");
    });
}

#[test]
fn version_0_demands_a_new_document_in_a_transaction_too() {
    with_cluster(|world| async move {
        let coordinator = coordinator(&world, 1);
        let (txn, _) = begin_replacing(&coordinator, "a.xml").await;
        for name in ["a.xml", "b.xml"] {
            let write = |content| {
                let put = PutRequest { if_version: Some(0), ..put(CONTAINER, name, content, true) };
                coordinator.put_in(txn, put, LIMIT)
            };
            assert_eq!(write("<first/>").await.is_ok(), name == "b.xml", "{name} is there");
            let refused = write("<second/>").await.unwrap_err();
            assert_eq!(refused.code(), Code::VersionConflict, "{refused}");
        }
    });
}

#[test]
fn a_keyed_put_is_not_called_refused_when_quorums_are_lost() {
    with_cluster(|world| async move {
        let (here, map) = (coordinator(&world, 1), world.map());
        let keyed = map.containers.iter().find(|known| known.is_keyed()).unwrap();
        let write = |sequence| {
            let stamp = Some(SessionStamp::new(SessionId(7), sequence, 1));
            let put = put(keyed.name.as_str(), "a.xml", "<d key='k'>1</d>", true);
            here.put_document(PutRequest { stamp, ..put }, LIMIT)
        };
        let shard = eventually(|| async { write(1).await.ok() }).await.shard;
        prepare_in(&world, keyed.id, "a.xml", &[shard]).await;
        let others_die = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            for at in 1..5 {
                world.crash(at).await;
            }
        };
        // A copy of the attempt that met the lock may still arrive.
        let (refused, ()) = tokio::join!(write(2), others_die);
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains("may still be applied"), "{refused}");
    });
}

#[test]
fn an_idempotency_key_can_be_retried_once_its_conflict_has_expired() {
    with_cluster(|world| async move {
        let write = |session, arrived: Instant| {
            let key = IdempotencyKey { arrived: arrived.into_std(), is_bulk_load: false };
            let coordinator = (*coordinator(&world, 1)).clone().with_idempotency_key(Some(key));
            let stamp = Some(SessionStamp::new(SessionId(session), 1, 0));
            async move {
                coordinator.put_document(PutRequest { stamp, ..put(CONTAINER, "a.xml", "<a/>", true) }, SHORT).await
            }
        };
        eventually(|| async { write(7, Instant::now()).await.ok() }).await;
        let holder = prepare(&world, "a.xml", &[shard_of(&coordinator(&world, 1), "a.xml")]).await;
        let first_sent = Instant::now();
        assert_eq!(write(8, first_sent).await.unwrap_err().code(), Code::TxnConflict);
        roll_back(&world, holder).await;
        assert_eq!(write(8, Instant::now()).await.unwrap_err().code(), Code::TxnConflict, "it may be a duplicate");

        let replayed_ms = phoenixmldb_protocol::limits::CONFLICT_REPLAYED_MS;
        tokio::time::sleep(Duration::from_millis(replayed_ms + 1_000)).await;
        assert_eq!(write(8, first_sent).await.unwrap_err().code(), Code::TxnConflict, "it was under way all the time");
        let version = write(8, Instant::now()).await.unwrap().stored.version;
        assert_eq!(write(8, Instant::now()).await.unwrap().stored.version, version);
    });
}

fn typed_put<'a>(name: &'a str, content: &'a str) -> PutRequest<'a> {
    PutRequest { content_type: MediaType::parse("application/tei+xml").ok(), ..put(CONTAINER, name, content, true) }
}

#[test]
fn a_put_that_changes_the_type_loses_no_concurrent_metadata() {
    with_cluster(|world| async move {
        let here = &coordinator(&world, 1);
        let stamp = SessionStamp::new(SessionId(7), 1, 1);
        for (name, stamp) in [("plain.xml", None), ("stamped.xml", Some(stamp))] {
            eventually(|| async { here.put_document(put(CONTAINER, name, "<a/>", true), LIMIT).await.ok() }).await;
            let metadata = Metadata::stored(Some(("by".to_owned(), "other".to_owned()))).unwrap();
            let labeled = PutRequest { metadata: Some(metadata), ..put(CONTAINER, name, "<b/>", true) };
            // The other write is sent while the typed put is reading, and so is logged before the typed one.
            let typed = here.put_document(PutRequest { stamp, ..typed_put(name, "<c/>") }, LIMIT);
            let (typed, labeled) = futures::future::join(typed, here.put_document(labeled, LIMIT)).await;
            let labeled = labeled.unwrap().stored.version;
            let found = here.get_document(CONTAINER, name, ReadConsistency::Strong, None, true, LIMIT).await.unwrap();
            let metadata = found.document.unwrap().1.unwrap().metadata.unwrap();
            assert!(metadata.values().contains_key("by"), "{name}");
            match typed {
                Ok(typed) => {
                    assert_eq!(metadata.values().contains_key(content_type::KEY), typed.stored.version > labeled)
                }
                Err(error) => assert_eq!((error.code(), stamp.is_some()), (Code::TxnConflict, true), "{error}"),
            }
        }
    });
}

#[test]
fn a_typed_put_is_no_read_of_a_serializable_transaction() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        eventually(|| async { here.put_document(put(CONTAINER, "a.xml", "<a/>", true), LIMIT).await.ok() }).await;
        let request = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
        let txn = here.begin(request, LIMIT).await.unwrap().handle;
        here.put_in(txn, typed_put("a.xml", "<unclosed>"), LIMIT).await.unwrap_err();
        here.put_in(txn, typed_put("b.xml", "<b/>"), LIMIT).await.unwrap();
        here.delete_document(CONTAINER, "a.xml", None, false, None, LIMIT).await.unwrap();
        here.commit(txn, LIMIT).await.unwrap();
    });
}
