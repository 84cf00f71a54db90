//! The fallback from a strong read to a stale one.
//!
//! The client makes this decision, because a node that is cut off cannot know whether the client reaches the majority.
//! Only calls whose result says how it was read may use it.

use crate::{ClientError, Code, ErrorClass, PublicError};
use std::sync::OnceLock;

/// Whether one read has fallen back.
#[derive(Default)]
pub(crate) struct Fallback {
    /// The refusal of the last node that was asked for a strong read.
    refusal: OnceLock<PublicError>,
}

impl Fallback {
    pub(crate) fn has_begun(&self) -> bool {
        self.refusal.get().is_some()
    }

    /// Makes all further attempts stale.
    pub(crate) fn begin(&self, refusal: &PublicError) {
        self.refusal.get_or_init(|| refusal.clone());
    }

    /// The error for the caller. An error has no stale mark, so a document that an old snapshot lacks must not be
    /// reported as missing. A standby is the exception: all its reads are stale, and its callers know that.
    pub(crate) fn reported(self, failure: ClientError) -> ClientError {
        let depends_on_data = matches!(failure.code(), Some(Code::DocumentNotFound | Code::QueryDynamic))
            && failure.class() != Some(ErrorClass::ContextItemAbsent);
        match (self.refusal.into_inner(), failure) {
            (Some(mut refusal), ClientError::Refused { error, node, attempts })
                if depends_on_data && refusal.code != Code::Standby =>
            {
                refusal.message = format!("{}; a stale read reported: {}", refusal.message, error.message);
                ClientError::Refused { error: Box::new(refusal), node, attempts }
            }
            (_, failure) => failure,
        }
    }
}
