//! Finds the view of the cluster that a majority shares. A node that is cut off also answers, with what it last knew.

use crate::{Client, ClientError, ClusterClientOptions, RetryPolicy};
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{FuturesUnordered, StreamExt};
use phoenixmldb_proto::admin::ClusterSnapshot;
use std::cmp::Reverse;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Time after which the other nodes are asked as well, in milliseconds: several times what an answer takes, and less
/// than the time for which a node without a control leader looks for one before it answers.
const FIRST_ALONE_MS: u64 = 300;

/// Time for the other nodes after one has answered that sees no control leader, in milliseconds: twice what such an
/// answer takes.
const OTHERS_MS: u64 = 3_000;

type View = Result<ClusterSnapshot, ClientError>;

fn is_confirmed(view: &View) -> bool {
    view.as_ref().is_ok_and(|cluster| cluster.quorum)
}

/// Orders views: the greatest one is returned. A confirmed view comes first, then a formed cluster, then the youngest
/// view.
fn rank(view: &View) -> (bool, Option<(bool, Reverse<u64>)>) {
    (is_confirmed(view), view.as_ref().ok().map(|cluster| (cluster.formed, Reverse(cluster.view_age_ms))))
}

/// The number of attempts behind a failure. The failure that lists most nodes helps most.
fn attempts(view: &View) -> usize {
    match view {
        Err(ClientError::Unreachable { tried } | ClientError::Timeout { tried, .. }) => tried.len(),
        Err(ClientError::Options(_) | ClientError::Refused { .. } | ClientError::Custom(_)) | Ok(_) => 0,
    }
}

impl Client {
    /// Returns a view of the cluster confirmed by a majority of its controllers. Queries the nodes in
    /// [`ClusterClientOptions::nodes`] until one can reach a majority. If none can, returns the most recent view, with
    /// [`ClusterSnapshot::quorum`] set to false.
    ///
    /// Errors: as for [`Client::get_cluster`], if no node responds.
    pub async fn get_confirmed_cluster(&self) -> Result<ClusterSnapshot, ClientError> {
        let mut asked: FuturesUnordered<BoxFuture<'_, View>> = FuturesUnordered::new();
        asked.push(self.get_cluster().boxed());
        if self.options().nodes.len() > 1 {
            self.options().nodes.iter().for_each(|node| asked.push(self.ask_later(node).boxed()));
        }
        let mut best = asked.next().await.expect("one is asked");
        let mut deadline = None;
        while !is_confirmed(&best) {
            if best.is_ok() {
                deadline.get_or_insert_with(|| Instant::now() + Duration::from_millis(OTHERS_MS));
            }
            let next = match deadline {
                Some(deadline) => timeout_at(deadline, asked.next()).await.unwrap_or(None),
                None => asked.next().await,
            };
            let Some(view) = next else { break };
            if (rank(&view), attempts(&view)) > (rank(&best), attempts(&best)) {
                best = view;
            }
        }
        best
    }

    /// The view of one node, which is asked after [`FIRST_ALONE_MS`].
    async fn ask_later(&self, node: &str) -> View {
        sleep(Duration::from_millis(FIRST_ALONE_MS)).await;
        let options = ClusterClientOptions {
            nodes: vec![node.to_owned()],
            retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
            no_discovery: true,
            ..self.options().clone()
        };
        Client::new(options)?.get_cluster().await
    }
}
