//! A command in the form of a log entry whose commit timestamp is filled in later, so that documents are encoded before a
//! write waits for its timestamp, and only once.

use crate::command::ShardCommand;
use crate::txn::TxnCommand;
use phoenixmldb_types::Timestamp;

pub struct Entry {
    bytes: Vec<u8>,
    commit_ts_offset: Option<usize>,
}

impl Entry {
    /// An entry that is complete as it is.
    #[must_use]
    pub fn new(command: &ShardCommand) -> Self {
        Self { bytes: command.to_bytes(), commit_ts_offset: None }
    }

    /// An entry whose commit timestamp, if the command has one, is replaced by [`Entry::into_bytes`].
    #[must_use]
    pub fn without_timestamp(command: &ShardCommand) -> Self {
        let commit_ts_offset = match command {
            // Version, kind, epoch and container.
            ShardCommand::Write { .. } => Some(1 + 1 + 8 + 8),
            // Version, kind, step, transaction and epoch.
            ShardCommand::Transaction(TxnCommand::CommitOnePhase { .. } | TxnCommand::CommitLast { .. }) => {
                Some(1 + 1 + 1 + 12 + 8)
            }
            _ => None,
        };
        Self { bytes: command.to_bytes(), commit_ts_offset }
    }

    #[must_use]
    pub fn needs_timestamp(&self) -> bool {
        self.commit_ts_offset.is_some()
    }

    /// `commit_ts` is ignored unless the entry needs it.
    #[must_use]
    pub fn into_bytes(mut self, commit_ts: Timestamp) -> Vec<u8> {
        if let Some(offset) = self.commit_ts_offset {
            self.bytes[offset..offset + 8].copy_from_slice(&commit_ts.0.to_be_bytes());
        }
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::ReadSet;
    use phoenixmldb_types::{ContainerId, Epoch, ShardId, TxnId};

    fn commands(commit_ts: Timestamp) -> [ShardCommand; 3] {
        let txn = TxnId { anchor: ShardId(3), start_ts: Timestamp(4) };
        let (epoch, deadline) = (Epoch(5), Timestamp(6));
        let reads = ReadSet::default();
        let participants = vec![ShardId(3), ShardId(7)];
        let alone = TxnCommand::CommitOnePhase { txn, epoch, commit_ts, deadline, intents: vec![], reads, stamp: None };
        let last = TxnCommand::CommitLast {
            receipt: None,
            txn,
            epoch,
            commit_ts,
            deadline,
            participants,
            intents: vec![],
            bases: vec![],
        };
        [
            ShardCommand::Write { epoch, container: ContainerId(2), commit_ts, session: None, ops: vec![] },
            ShardCommand::Transaction(alone),
            ShardCommand::Transaction(last),
        ]
    }

    #[test]
    fn a_timestamp_that_is_filled_in_gives_the_same_entry() {
        let commit_ts = Timestamp(0x0102_0304_0506_0708);
        for (blank, complete) in commands(Timestamp::ZERO).iter().zip(commands(commit_ts)) {
            let bytes = Entry::without_timestamp(blank).into_bytes(commit_ts);
            assert_eq!(ShardCommand::from_bytes(&bytes), Ok(complete));
        }
    }
}
