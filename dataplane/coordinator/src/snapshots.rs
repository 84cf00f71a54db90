//! Rejects reads at a timestamp whose answer would differ from what a reader saw at that time.

use crate::coordinator::Coordinator;
use crate::documents::ReadAnswer;
use crate::restores;
use phoenixmldb_protocol::error::{CoordinatorError, utc_text};
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::shard_map::{DataLoss, ShardMap};
use phoenixmldb_types::{Code, DocumentName, MapContainer, Timestamp};

fn incomplete(map: &ShardMap, loss: &DataLoss, is_given: bool) -> CoordinatorError {
    let accepted = utc_text(loss.accepted_ms);
    let message = format!("the snapshot may lack commits, because a loss of data was accepted at {accepted}");
    if !is_given {
        return CoordinatorError::Control {
            code: Code::TxnAborted,
            message,
            help: "retry in a new transaction".to_owned(),
        };
    }
    // The intervals of several losses may overlap.
    let intact = std::iter::successors(Some(loss.intact_until), |at| Some(map.loss_at(*at, None)?.intact_until));
    let earlier = match intact.last().unwrap_or_default() {
        Timestamp::ZERO => String::new(),
        intact => format!(" or up to timestamp {}", intact.0),
    };
    let help = format!("read at a later time{earlier}, or restore a backup from before the loss");
    CoordinatorError::Control { code: Code::TimestampTooOld, message, help }
}

impl Coordinator {
    /// `document` is the only one that is read, if there is one.
    pub fn check_snapshot(
        &self,
        container: &MapContainer,
        read: Read,
        document: Option<&DocumentName>,
    ) -> Result<(), CoordinatorError> {
        // Restored versions keep their timestamps, and have to be readable by them.
        let is_history = |at: Timestamp| match document {
            Some(_) => container.retention.history_ms > 0 || at.ms() < container.created_ms,
            None => restores::is_inherited_history(container, at),
        };
        if !self.given_timestamp().is_some_and(is_history) {
            restores::check_snapshot(container, read)?;
        }
        let at = match (self.given_timestamp(), read) {
            (Some(at), _) => self.check_name_at(container, at).map(|()| at)?,
            (None, Read::At(at) | Read::Snapshot(at)) => at,
            (None, Read::Newest | Read::Stale | Read::StaleAt(_)) => return Ok(()),
        };
        let hash = document.filter(|_| !container.is_keyed()).map(|name| container.partitioner().hash(name.as_str()));
        let map = self.router().map()?;
        map.shards
            .loss_at(at, hash)
            .map_or(Ok(()), |loss| Err(incomplete(&map.shards, loss, self.given_timestamp().is_some())))
    }

    /// Error: a transaction that began at this timestamp may have read commits that have been lost since.
    pub fn check_timeline(&self, read_ts: Timestamp) -> Result<(), CoordinatorError> {
        let map = self.router().map()?;
        map.shards.loss_at(read_ts, None).map_or(Ok(()), |loss| Err(incomplete(&map.shards, loss, false)))
    }

    /// Reads one document at a given timestamp. Where the container's name is ambiguous then, the timestamp must begin or end a
    /// version of this very document, so it cannot have been meant for the other container.
    pub async fn read_own_version<F, Fut>(
        &self,
        container: &MapContainer,
        at: Timestamp,
        read_at: F,
    ) -> Result<ReadAnswer, CoordinatorError>
    where
        F: Fn(Coordinator, Timestamp) -> Fut,
        Fut: Future<Output = Result<ReadAnswer, CoordinatorError>>,
    {
        let Err(ambiguous) = self.check_name_at(container, at) else { return read_at(self.clone(), at).await };
        let bound = self.clone().meaning_container(Some(container.id));
        let version = |answer: &ReadAnswer| answer.document.as_ref().map(|(info, _)| info.stored.version);
        let answer = read_at(bound.clone(), at).await?;
        let is_own = match version(&answer) {
            None => false,
            Some(found) if found == at => true,
            // Clients revert to a version by reading just before its successor.
            found => version(&read_at(bound, Timestamp(at.0 + 1)).await?) != found,
        };
        if is_own && !planted::on(Bug::VersionsByName) { Ok(answer) } else { Err(ambiguous) }
    }

    /// Error: the container's name belonged to another container at this timestamp, or later.
    pub(crate) fn check_name_at(&self, container: &MapContainer, at: Timestamp) -> Result<(), CoordinatorError> {
        let vacated = container.name_vacated_after(at).filter(|_| self.meant_container().is_none());
        let Some(vacated) = vacated else { return Ok(()) };
        let name = &container.name;
        Err(CoordinatorError::Control {
            code: Code::ContainerNotFound,
            message: format!("until {}, the name {name} belonged to another container", utc_text(vacated.ms())),
            help: format!(
                "choose a later time, or a version that `history` lists; to read this container at that time, give it an \
                 unused name; to read the other one, use its new name, or run: phoenixmldb-cluster container undelete \
                 {name} --as NAME"
            ),
        })
    }
}
