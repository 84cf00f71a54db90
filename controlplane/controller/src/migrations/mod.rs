//! What the control leader knows about the data of earlier releases.

pub(crate) mod event_text;
pub(crate) mod rebuild;
