//! Turns the snapshots of a cluster, or of a recording, into events.
//!
//! After a failure the feed connects again, through any node, for as long as the program runs. The screen keeps the
//! last snapshot.

use crate::error::TuiError;
use crate::event::Event;
use crate::limits::{RECONNECT_MS, SILENCE_MS_MAX, STALE_INTERVALS_MAX};
use crate::record::{Lost, Record};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::facts;
use phoenixmldb_types::clock::Clock;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Sender;

/// Receives the events of a feed, and records them.
pub struct Sink {
    events: Sender<Event>,
    clock: Arc<dyn Clock>,
    recording: Option<fs_err::File>,
}

/// The receiver is closed, because the program ends.
struct Closed;

impl Sink {
    #[must_use]
    pub fn new(events: Sender<Event>, clock: Arc<dyn Clock>, recording: Option<fs_err::File>) -> Self {
        Self { events, clock, recording }
    }

    async fn give(&mut self, record: Record) -> Result<Result<(), Closed>, TuiError> {
        if let Some(file) = &mut self.recording {
            // Each line is one write, so that an interrupted recording lacks at most its last line.
            file.write_all((record.line() + "\n").as_bytes()).map_err(TuiError::File)?;
        }
        let event = event(record, now_ms(&*self.clock));
        Ok(self.events.send(event).await.map_err(|_| Closed))
    }

    fn lost(&self, reason: String) -> Record {
        Record::ClusterLost(Lost { taken_ms: self.clock.wall_ms(), reason })
    }
}

/// Milliseconds of the monotonic clock.
#[must_use]
pub fn now_ms(clock: &dyn Clock) -> u64 {
    u64::try_from(clock.monotonic().as_millis()).unwrap_or(u64::MAX)
}

fn event(record: Record, at_ms: u64) -> Event {
    match record {
        Record::ClusterSnapshot(cluster) => Event::Seen { at_ms, cluster },
        Record::ClusterLost(Lost { reason, .. }) => Event::Lost { at_ms, reason },
    }
}

/// One snapshot of the cluster. A node that is still forming refuses the call, and says in its refusal how far it is:
/// that becomes a snapshot, too.
pub async fn snapshot(client: &Client) -> Result<ClusterSnapshot, ClientError> {
    client.get_confirmed_cluster().await.or_else(forming)
}

fn forming(error: ClientError) -> Result<ClusterSnapshot, ClientError> {
    match error {
        ClientError::Refused { error, .. } if error.code == Code::Forming => Ok(ClusterSnapshot {
            cluster_id: error.get("cluster_id").unwrap_or_default().to_owned(),
            formation: error.message.clone(),
            ..ClusterSnapshot::default()
        }),
        other => Err(other),
    }
}

/// Describes the loss of the node that the snapshots came from. The transport's own error says nothing to an operator; if
/// reconnecting fails too, that error is shown.
fn node_lost(last: Option<&ClusterSnapshot>, can_ask_others: bool) -> String {
    let Some(cluster) = last.filter(|cluster| !cluster.view_from.is_empty()) else {
        return "the node does not answer; reconnecting".to_owned();
    };
    let from = &cluster.view_from;
    let others = cluster.nodes.iter().filter(|node| node.name != *from && facts::urgency(node) == 0);
    let others: Vec<&str> = others.map(|node| node.name.as_str()).collect();
    match others.len() {
        1 | 2 if can_ask_others => format!("{from} does not answer; asking {}", others.join(" or ")),
        3.. if can_ask_others => format!("{from} does not answer; asking another node"),
        _ => format!("{from} does not answer; reconnecting"),
    }
}

/// Watches a cluster until the receiver is closed. A lost connection is an event. Error: the recording cannot be
/// written.
pub async fn watch(client: Client, interval_ms: u32, mut sink: Sink) -> Result<(), TuiError> {
    let silence = Duration::from_millis(u64::from(interval_ms) * STALE_INTERVALS_MAX + SILENCE_MS_MAX);
    'watching: loop {
        let lost = match client.watch_cluster(interval_ms).await {
            Ok(mut stream) => {
                // The client learns the other nodes, to which it turns when this one fails.
                let mut learned = false;
                let mut last: Option<Arc<ClusterSnapshot>> = None;
                loop {
                    match tokio::time::timeout(silence, stream.message()).await {
                        Ok(Ok(Some(answer))) => {
                            let cluster = Arc::new(answer.cluster.unwrap_or_default());
                            let is_confirmed = cluster.quorum || !cluster.formed;
                            last = Some(Arc::clone(&cluster));
                            if sink.give(Record::ClusterSnapshot(cluster)).await?.is_err() {
                                return Ok(());
                            }
                            // This node sees no control leader, but another one may: watch the next node.
                            if !is_confirmed && client.nodes().len() > 1 {
                                tokio::time::sleep(Duration::from_millis(u64::from(interval_ms))).await;
                                continue 'watching;
                            }
                            if !learned {
                                learned = client.get_topology().await.is_ok();
                            }
                        }
                        Ok(Ok(None) | Err(_)) | Err(_) => break node_lost(last.as_deref(), client.nodes().len() > 1),
                    }
                }
            }
            Err(error) => match forming(error) {
                Ok(cluster) => {
                    if sink.give(Record::ClusterSnapshot(Arc::new(cluster))).await?.is_err() {
                        return Ok(());
                    }
                    tokio::time::sleep(Duration::from_millis(u64::from(interval_ms))).await;
                    continue;
                }
                Err(error) => error.to_string(),
            },
        };
        let lost = sink.lost(lost);
        if sink.give(lost).await?.is_err() {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(RECONNECT_MS)).await;
    }
}

/// Plays a recording with its own pauses, and then waits until the receiver is closed. Error: the new recording cannot
/// be written.
pub async fn play(records: Vec<(u64, Record)>, mut sink: Sink) -> Result<(), TuiError> {
    for (pause_ms, record) in records {
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        if sink.give(record).await?.is_err() {
            return Ok(());
        }
    }
    // An error means that the receiver is closed already.
    drop(sink.events.send(Event::Ended).await);
    sink.events.closed().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::{ClusterClientOptions, RetryPolicy};
    use phoenixmldb_status::fixture;
    use phoenixmldb_types::clock::SystemClock;
    use tokio::sync::mpsc::channel;

    #[test]
    fn a_lost_stream_names_the_node_and_the_alternatives() {
        let cluster = fixture::healthy();
        assert_eq!(node_lost(Some(&cluster), true), "node2 does not answer; asking node1 or node3");
        assert_eq!(node_lost(Some(&cluster), false), "node2 does not answer; reconnecting");
    }

    #[tokio::test(start_paused = true)]
    async fn a_recording_is_played_with_its_pauses() {
        let seen = |ms: u64| {
            let cluster = ClusterSnapshot { taken_ms: ms, ..fixture::healthy() };
            Record::ClusterSnapshot(Arc::new(cluster))
        };
        let (events, mut heard) = channel(4);
        let sink = Sink::new(events, Arc::new(SystemClock), None);
        let started = tokio::time::Instant::now();
        let listen = async {
            let mut taken = Vec::new();
            while let Some(event) = heard.recv().await {
                match event {
                    Event::Seen { cluster, .. } => taken.push(cluster.taken_ms),
                    Event::Ended => break,
                    other => panic!("{other:?}"),
                }
            }
            drop(heard);
            taken
        };
        let (played, taken) = tokio::join!(play(vec![(0, seen(1_000)), (2_000, seen(3_000))], sink), listen);
        played.unwrap();
        assert_eq!(taken, [1_000, 3_000]);
        assert_eq!(started.elapsed(), Duration::from_secs(2));
    }

    #[tokio::test]
    async fn an_unreachable_cluster_is_tried_again() {
        let not_listening = tokio::net::TcpSocket::new_v4().unwrap();
        not_listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let port = not_listening.local_addr().unwrap().port();
        let client = Client::new(ClusterClientOptions {
            nodes: vec![format!("127.0.0.1:{port}")],
            retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
            ..ClusterClientOptions::default()
        })
        .unwrap();
        let (events, mut heard) = channel(1);
        let sink = Sink::new(events, Arc::new(SystemClock), None);
        let listen = async {
            for _ in 0..2 {
                assert!(matches!(heard.recv().await, Some(Event::Lost { .. })));
            }
            drop(heard);
        };
        let (watched, ()) = tokio::join!(watch(client, 100, sink), listen);
        watched.unwrap();
    }
}
