//! How far a bulk update has come. Each batch stores the position after it as the result of its commit.

use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::Committed;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};

/// The first byte of a stored position.
const FORMAT: u8 = 1;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Position {
    /// The number of committed batches.
    pub(super) batches: u64,
    pub(super) documents_processed: u64,
    pub(super) documents_changed: u64,
    /// All names up to this one are done. Empty at the beginning.
    pub(super) last_document: String,
    pub(super) is_complete: bool,
}

impl Position {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let counts =
            Writer::new().u8(FORMAT).u64(self.batches).u64(self.documents_processed).u64(self.documents_changed);
        counts.bytes(self.last_document.as_bytes()).u8(u8::from(self.is_complete)).finish()
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("position of a bulk update", bytes);
        reader.version(FORMAT)?;
        Ok(Self {
            batches: reader.u64()?,
            documents_processed: reader.u64()?,
            documents_changed: reader.u64()?,
            last_document: reader.text()?.to_owned(),
            is_complete: reader.u8()? != 0,
        })
    }
}

fn unreadable(reason: String) -> CoordinatorError {
    CoordinatorError::Internal { what: "reading the progress of a bulk update", reason }
}

/// The position after the latest batch, or `None` if no batch after `known` has committed. `recall` returns the commit of
/// a batch, or [`CoordinatorError::OutcomeForgotten`] if a later one has replaced it. Batches commit in order, so the
/// search can double its steps.
pub(super) async fn latest<F>(known: u64, recall: impl Fn(u64) -> F) -> Result<Option<Position>, CoordinatorError>
where
    F: Future<Output = Result<Option<Committed>, CoordinatorError>>,
{
    let mut committed = known;
    let mut commit = None;
    let mut step = 1;
    loop {
        commit = match recall(committed + step).await {
            Ok(None) if step == 1 => break,
            Ok(None) => {
                step = 1;
                continue;
            }
            Ok(Some(found)) => Some(found),
            Err(CoordinatorError::OutcomeForgotten) => None,
            Err(error) => return Err(error),
        };
        committed += step;
        step *= 2;
    }
    match commit {
        Some(commit) => Position::from_bytes(&commit.result).map(Some).map_err(|error| unreadable(error.to_string())),
        None if committed == known => Ok(None),
        None => Err(unreadable(format!("the record of the batch after batch {committed} is missing"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::Timestamp;
    use std::cell::Cell;

    #[tokio::test]
    async fn the_latest_batch_is_found_with_few_requests() {
        for (known, batches) in [(0, 0), (0, 1), (0, 2), (5, 5), (5, 6), (0, 1_000), (3, 1_000_000)] {
            let position = |batches| Position { batches, last_document: "a/ö.xml".to_owned(), ..Position::default() };
            let requests = Cell::new(0);
            let recall = |batch: u64| {
                requests.set(requests.get() + 1);
                let result = position(batch).to_bytes();
                let commit = Committed { commit_ts: Timestamp(batch), documents: 0, shards: Vec::new(), result };
                std::future::ready(match batch {
                    _ if batch > batches => Ok(None),
                    _ if batch + 4 < batches => Err(CoordinatorError::OutcomeForgotten),
                    _ => Ok(Some(commit)),
                })
            };
            assert_eq!(latest(known, recall).await.unwrap(), (batches > known).then(|| position(batches)));
            assert!(requests.get() < 250, "{batches}: {}", requests.get());
        }
    }
}
