//! Finds the primary when the seeds name both a cluster and its standby.

use crate::connection::Connection;
use crate::kinship::{Kinship, kinship, site_of};
use crate::leader_cache::topology;
use crate::pool::Pool;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Time that a seed has to say what its cluster is: a connection, a login and a round trip to a distant site.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Shortest time between two searches, so that a client that only knows a standby does not flood it.
const SEARCH_PAUSE: Duration = Duration::from_millis(100);

impl Pool {
    /// Asks a seed for its cluster, whichever that is, and turns to it if it is the primary. `None`: it has not answered.
    pub(crate) async fn examine(&self, seed: &Connection) -> Option<Kinship> {
        let own = self.site(&seed.incarnation)?;
        let answer = timeout(ANSWER_LIMIT, topology(self.unbound_connection(&seed.address)?.channel.clone())).await;
        let answer = answer.ok()?.ok()?;
        let found = kinship(&own, &site_of(&answer));
        if found == Kinship::Primary && seed.incarnation.differs_from(&answer.incarnation) {
            self.turn_to(&seed.incarnation, &answer);
        }
        Some(found)
    }

    /// Looks for the primary after `refuser` has answered as a standby. Returns whether the client has left that cluster.
    pub(crate) async fn find_primary(&self, refuser: &Connection) -> bool {
        let mut searched_at = self.searched_at.lock().await;
        let seeds = self.seed_connections();
        let has_left = || !self.is_bound_to(&refuser.incarnation);
        if has_left() || seeds.len() < 2 || searched_at.is_some_and(|at| at.elapsed() < SEARCH_PAUSE) {
            return has_left();
        }
        if let Ok(Ok(own)) = timeout(ANSWER_LIMIT, topology(refuser.channel.clone())).await {
            self.learn_site(&refuser.incarnation, &own);
        }
        let mut answers = FuturesUnordered::from_iter(seeds.iter().map(|seed| self.examine(seed)));
        while !has_left() && answers.next().await.is_some() {}
        *searched_at = Some(Instant::now());
        has_left()
    }
}
