//! How commands, outcomes and snapshots are written: JSON with the version of its format.

use serde::{Deserialize, Serialize};

const FORMAT: u32 = 1;

/// The bytes are no command, outcome or snapshot of this release. A replica that reads them stops.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("{what} cannot be decoded: {source}")]
    Malformed { what: &'static str, source: serde_json::Error },
    /// Another release wrote it.
    #[error("{what} has format {found}, expected {FORMAT}: use the version that wrote it")]
    Format { what: &'static str, found: u32 },
    /// Readable, but not a state that [`apply`](crate::apply()) can reach.
    #[error("{what} is inconsistent: {rule}")]
    Inconsistent { what: &'static str, rule: String },
}

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    v: u32,
    body: T,
}

pub(crate) fn encode<T: Serialize>(body: T) -> Vec<u8> {
    serde_json::to_vec(&Versioned { v: FORMAT, body }).expect("maps have text keys, so that JSON can hold them")
}

/// Reads what [`encode`] wrote. `what` names it in errors.
pub(crate) fn decode<T: for<'a> Deserialize<'a>>(what: &'static str, bytes: &[u8]) -> Result<T, DecodeError> {
    #[derive(Deserialize)]
    struct Version {
        v: u32,
    }
    let malformed = |source| DecodeError::Malformed { what, source };
    let version: Version = serde_json::from_slice(bytes).map_err(malformed)?;
    if version.v != FORMAT {
        return Err(DecodeError::Format { what, found: version.v });
    }
    let whole: Versioned<T> = serde_json::from_slice(bytes).map_err(malformed)?;
    Ok(whole.body)
}
