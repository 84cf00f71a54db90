//! `--consistency`: how strong a read has to be, and what is said of a result that is old.

use crate::output::Out;
use phoenixmldb_client::v1::{Consistency, ReadInfo};

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Reads {
    /// Strong, falling back to stale with a notice if there is no quorum
    Auto,
    /// Always up to date; fails without a quorum
    Strong,
    /// Read from a nearby replica, which may lag
    Stale,
}

impl From<Reads> for Consistency {
    fn from(reads: Reads) -> Self {
        match reads {
            Reads::Auto => Self::Unspecified,
            Reads::Strong => Self::Strong,
            Reads::Stale => Self::Stale,
        }
    }
}

/// Notes how old a result is that was read without a quorum.
pub(crate) fn tell_age(out: &Out, read: &ReadInfo) {
    if read.consistency() == Consistency::Stale {
        out.note(&format!("stale: {} ms old, from {}", read.age_ms, read.node));
    }
}
