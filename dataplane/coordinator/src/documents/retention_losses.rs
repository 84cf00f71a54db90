//! Finds out which existing documents and versions a change of history or expiry would delete.
//!
//! Ages are taken from timestamps. The shards do not count downtime, so they delete no earlier than predicted here.

use crate::coordinator::Coordinator;
use crate::documents::list::ListRequest;
use crate::limits::{FEED_POLL_MS, LOSS_PAGES_MAX, PAGE_ENTRIES_MAX, UNCONFIRMED_LOSS_MS};
use phoenixmldb_access::Call;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Position, ShardChangesRequest, Version};
use phoenixmldb_shard::limits::HISTORY_MS;
use phoenixmldb_types::units::counted;
use phoenixmldb_types::{MapContainer, RetentionChange, Timestamp, boxed};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The result of a search, which may have been cut short.
#[derive(Default)]
struct Losses {
    count: usize,
    is_complete: bool,
}

impl Losses {
    /// `None` if nothing is lost.
    fn consequence(&self, noun: &str) -> Option<String> {
        let lost = counted(self.count as u64, noun);
        match (self.count, self.is_complete) {
            (0, true) => None,
            (0, false) => Some(format!("may delete {noun}s (there are too many to check)")),
            (_, true) => Some(format!("deletes {lost}")),
            (_, false) => Some(format!("deletes at least {lost}")),
        }
    }
}

/// What has happened up to this timestamp outlives the period soon.
fn due_until(now: Timestamp, period_ms: u64) -> Timestamp {
    Timestamp::end_of_ms((now.ms() + UNCONFIRMED_LOSS_MS).saturating_sub(period_ms)).min(now)
}

impl Coordinator {
    /// Fails as [`Self::update_container`] would for its input, and with [`CoordinatorError::Unconfirmed`] if the change would
    /// delete existing documents or versions within [`UNCONFIRMED_LOSS_MS`].
    #[boxed]
    pub async fn check_harmless(
        &self,
        name: &str,
        change: RetentionChange,
        limit: Duration,
    ) -> Result<(), CoordinatorError> {
        // The change itself needs some of the time.
        let search_end = Instant::now() + limit / 2;
        let deadline = Instant::now() + limit;
        let name = self.check_retention_change(name, change).await?;
        let expiry_ms = change.expire_after_ms.filter(|ms| *ms > 0);
        if expiry_ms.or(change.history_ms).is_none() {
            return Ok(());
        }
        // The settings may just have been changed through another node.
        self.control().refresh().await?;
        // Changing a container needs no permission to read it.
        let this = self.for_call(&Call::unrestricted()).seeing_restores();
        let container = this.find_container(&name).await?;
        let before = container.retention;
        let (mut documents, mut versions) = (Losses::default(), Losses::default());
        let mut consequences = Vec::new();
        if let Some(period_ms) = expiry_ms.filter(|ms| before.expire_after_ms == 0 || *ms < before.expire_after_ms) {
            let search = this.count_expiring(&container, period_ms, &mut documents, deadline);
            timeout_at(search_end, Box::pin(search)).await.unwrap_or(Ok(()))?;
            consequences.extend(documents.consequence("existing document"));
        }
        if let Some(period_ms) = change.history_ms.map(|ms| ms.max(HISTORY_MS)).filter(|ms| *ms < before.history_ms) {
            let search = this.count_dropped(&container, period_ms, &mut versions, deadline);
            timeout_at(search_end, Box::pin(search)).await.unwrap_or(Ok(()))?;
            consequences.extend(versions.consequence("earlier version"));
        }
        if consequences.is_empty() {
            return Ok(());
        }
        let (what, minutes) = (consequences.join(" and "), UNCONFIRMED_LOSS_MS / 60_000);
        Err(CoordinatorError::Unconfirmed {
            consequence: format!("{what} of {name}, at once or within {minutes} minutes"),
        })
    }

    async fn count_expiring(
        &self,
        container: &MapContainer,
        period_ms: u64,
        losses: &mut Losses,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let mut token = String::new();
        for _ in 0..LOSS_PAGES_MAX {
            let container = container.name.as_str();
            let request = ListRequest { container, count: PAGE_ENTRIES_MAX, token: &token, ..ListRequest::default() };
            let page = self.list_documents(request, deadline.saturating_duration_since(Instant::now())).await?;
            let until = due_until(page.served.read_ts, period_ms);
            losses.count += page.documents.iter().filter(|info| info.stored.version <= until).count();
            losses.is_complete = page.next.is_empty();
            if losses.is_complete {
                break;
            }
            token = page.next;
        }
        Ok(())
    }

    /// Counts the commits in the retained history that have replaced or deleted a version.
    async fn count_dropped(
        &self,
        container: &MapContainer,
        period_ms: u64,
        losses: &mut Losses,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let now = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let end = Position::end_of(due_until(now, period_ms));
        let mut request = ShardChangesRequest {
            container: container.id,
            visible: self.visibility(container),
            prefix: String::new(),
            after: Position::end_of(Timestamp::ZERO),
            until: end.at,
            count: PAGE_ENTRIES_MAX,
        };
        let is_loss = |version: &&Version| {
            version.at() <= end.at && version.as_put().is_none_or(|stored| stored.created != stored.version)
        };
        let mut pages = 0;
        while request.after < end && pages < LOSS_PAGES_MAX {
            match self.gather_changes(&request, deadline).await {
                // The history begins there.
                Err(CoordinatorError::TooOld { safe_point }) if Timestamp(safe_point) > request.after.complete_ts() => {
                    request.after = Position::end_of(Timestamp(safe_point));
                }
                Err(error) => return Err(error),
                Ok(page) => {
                    losses.count += page.versions.iter().filter(is_loss).count();
                    pages += usize::from(!page.versions.is_empty());
                    // The shards have yet to resolve the latest commits.
                    if page.versions.is_empty() && page.end < end {
                        sleep(Duration::from_millis(FEED_POLL_MS)).await;
                    }
                    request.after = page.end;
                }
            }
        }
        losses.is_complete = request.after >= end;
        Ok(())
    }
}
