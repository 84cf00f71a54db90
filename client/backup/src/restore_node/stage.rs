//! Sends the documents of a backup to the node that is being restored, while its rebuild is postponed.

use crate::job::progress::{Progress, Stage};
use crate::job::{Cause, JobError, Observer, POLL, snapshot};
use crate::{Archive, Input};
use futures::SinkExt;
use futures::channel::mpsc;
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::{StageBackupRequest, StagedPiece};
use phoenixmldb_types::limits::PIECE_BYTES;
use std::io::Read;
use std::time::Duration;
use tokio::time::Instant;

/// For how long each call postpones the rebuild. This is also the longest delay after the command is interrupted.
pub const POSTPONEMENT: Duration = Duration::from_secs(15);

/// Time between two renewals. It is short because a new control leader does not know of the postponement.
const RENEWAL: Duration = Duration::from_secs(1);

/// Stages the backup, and returns the client address of the node. It waits for the node for as long as `patience`.
#[phoenixmldb_types::boxed]
pub async fn stage(
    observer: &dyn Observer,
    client: &Client,
    node: &str,
    archive: &Archive<Input>,
    patience: Duration,
) -> Result<String, JobError> {
    let renew = async {
        loop {
            tokio::time::sleep(RENEWAL).await;
            // If this fails, the rebuild begins early, and other nodes send more.
            drop(client.postpone_rebuild(node, POSTPONEMENT).await);
        }
    };
    let send = async {
        let address = wait_until_serving(client, node, patience).await?;
        let (sender, messages) = mpsc::channel(1);
        let staged = async { Ok::<_, JobError>(client.stage_backup(&address, messages).await?) };
        tokio::try_join!(staged, read(observer, archive, sender))?;
        Ok(address)
    };
    tokio::select! {
        sent = send => sent,
        never = renew => never,
    }
}

async fn wait_until_serving(client: &Client, node: &str, patience: Duration) -> Result<String, JobError> {
    let deadline = Instant::now() + patience;
    loop {
        let mut nodes = snapshot(client).await?.nodes.into_iter();
        if let Some(found) = nodes.find(|known| known.name == node && !known.raft_id.is_empty()) {
            return Ok(found.client_address);
        }
        if Instant::now() >= deadline {
            return Err(JobError::new(Cause::Timeout, format!("{node} has not joined with an empty data directory")));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Cuts the documents into messages of about one piece. It ends early if the call has ended, which reports the reason.
async fn read(
    observer: &dyn Observer,
    archive: &Archive<Input>,
    mut sender: mpsc::Sender<StageBackupRequest>,
) -> Result<(), JobError> {
    let mut progress = Progress::new(observer, Stage::Sent, archive.manifest().documents());
    let mut message = StageBackupRequest::default();
    let mut message_bytes = 0;
    for document in archive.all_documents() {
        let (_, entry) = document?;
        progress.add(entry.content.bytes());
        let mut reader = entry.content.reader().map_err(|error| JobError::io(&error))?;
        let mut media_type = entry.media_type.clone().unwrap_or_default();
        let mut ends_document = false;
        while !ends_document {
            let mut text = Vec::new();
            reader.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut text).map_err(|error| JobError::io(&error))?;
            ends_document = text.len() < PIECE_BYTES;
            message_bytes += text.len() + media_type.len() + size_of::<StagedPiece>();
            message.pieces.push(StagedPiece {
                text: text.into(),
                ends_document,
                media_type: std::mem::take(&mut media_type),
            });
            if message_bytes >= PIECE_BYTES {
                message_bytes = 0;
                if sender.send(std::mem::take(&mut message)).await.is_err() {
                    return Ok(());
                }
            }
        }
    }
    drop(sender.send(message).await);
    Ok(())
}
