//! The token that identifies a bulk update. It never changes, and nothing is stored for it before the first batch commits.

use phoenixmldb_coordinator::fingerprint::Fingerprint;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_shard::limits::BULK_UPDATE_LIFETIME_MS;
use phoenixmldb_types::{SessionId, ShardMap, Timestamp};
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Token {
    /// Unique, because it comes from the timestamp oracle.
    pub(super) prepared: Timestamp,
    /// The time of `fn:current-dateTime()` in every batch, in milliseconds since 1970.
    pub(super) now_ms: u64,
    /// Covers the other fields and the request, so that neither a typing error nor another query starts a new update.
    checksum: u64,
}

impl Token {
    /// `request` is the fingerprint of everything that determines what the update does.
    pub(super) fn new(prepared: Timestamp, now_ms: u64, request: u64) -> Self {
        let mut checksum = Fingerprint::of("bulk update token");
        checksum.number(Some(prepared.0)).number(Some(now_ms)).number(Some(request));
        Self { prepared, now_ms, checksum: checksum.finish() }
    }

    pub(super) fn parse(text: &str) -> Result<Self, CoordinatorError> {
        let numbers: Option<Vec<u64>> = text.split('-').map(|part| u64::from_str_radix(part, 16).ok()).collect();
        match numbers.as_deref() {
            // A later time of day has no date.
            Some(&[prepared, now_ms, checksum]) if now_ms <= Timestamp::MAX.ms() => {
                Ok(Self { prepared: Timestamp(prepared), now_ms, checksum })
            }
            _ => Err(CoordinatorError::BulkUpdate {
                reason: "the token of the bulk update is malformed".to_owned(),
                help: "pass the token exactly as it was reported when the update began",
            }),
        }
    }

    pub(super) fn check_request(self, request: u64) -> Result<(), CoordinatorError> {
        if self == Self::new(self.prepared, self.now_ms, request) {
            return Ok(());
        }
        Err(CoordinatorError::BulkUpdate {
            reason: "the token belongs to another query, other variables or options, or another container or cluster"
                .to_owned(),
            help: "repeat the original request with its token; to continue with a corrected query, see \
                   docs/develop/bulk-updates.md",
        })
    }

    /// Error: the shards may have forgotten which batches were committed.
    pub(super) fn check_age(self, now: Timestamp) -> Result<(), CoordinatorError> {
        if now.ms_since(self.prepared) <= BULK_UPDATE_LIFETIME_MS {
            return Ok(());
        }
        let days = BULK_UPDATE_LIFETIME_MS / 86_400_000;
        Err(CoordinatorError::BulkUpdate {
            reason: format!("the bulk update began more than {days} days ago, and its progress is no longer stored"),
            help: "begin a new bulk update whose condition excludes the documents that have already been changed",
        })
    }

    /// Error: the record of a committed batch may have been lost, so that it would run again.
    pub(super) fn check_timeline(self, map: &ShardMap) -> Result<(), CoordinatorError> {
        if map.is_continuous_since(self.prepared) {
            return Ok(());
        }
        Err(CoordinatorError::BulkUpdate {
            reason: "a loss of data was accepted after the bulk update began, so its progress is unknown".to_owned(),
            help: "begin a new bulk update whose condition excludes the documents that have already been changed",
        })
    }

    /// The write id of a batch, numbered from 1. It acknowledges the earlier ones, so each shard keeps only its latest.
    pub(super) fn stamp(self, batch: u64) -> SessionStamp {
        let session = SessionId::of_bulk_update(self.checksum);
        SessionStamp { fingerprint: Some(self.prepared.0), ..SessionStamp::new(session, batch, batch) }
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{:x}-{:016x}", self.prepared.0, self.now_ms, self.checksum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_only_for_its_request_and_its_lifetime() {
        let prepared = Timestamp::from_ms(1_000);
        let token = Token::new(prepared, 1_000, 7);
        assert_eq!(Token::parse(&token.to_string()).unwrap(), token);
        assert!(token.check_request(7).is_ok() && token.check_request(8).is_err());
        assert!(Token { now_ms: 1_001, ..token }.check_request(7).is_err());
        assert!(token.check_age(prepared.plus_ms(BULK_UPDATE_LIFETIME_MS)).is_ok());
        assert!(token.check_age(prepared.plus_ms(BULK_UPDATE_LIFETIME_MS + 1)).is_err());
        for malformed in ["", "1-2", "1-2-3-4", "1-2-x", "1-ffffffffffffffff-3"] {
            assert!(Token::parse(malformed).is_err(), "{malformed}");
        }
    }
}
