//! `--consistency`: how strong a read has to be, and what is said of a result that is old.

use crate::output::report;
use phoenixmldb_client::v1::{Consistency, ReadInfo};

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Reads {
    /// Strong; a printed result is stale, with a notice, if no reachable node has a quorum
    Auto,
    /// Always up to date; fails without a quorum
    Strong,
    /// Read from a nearby replica, which may lag
    Stale,
}

impl Reads {
    /// The consistency for a result that is written to files, where nothing would mark it as stale.
    pub(crate) const fn without_fallback(self) -> Consistency {
        match self {
            Self::Auto | Self::Strong => Consistency::Strong,
            Self::Stale => Consistency::Stale,
        }
    }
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

/// Reports the age of a stale result, even with `--quiet`: the exit status does not show it.
pub(crate) fn tell_age(read: &ReadInfo) {
    if read.consistency() == Consistency::Stale {
        report(&format!("stale: {} ms old, from {}", read.age_ms, read.node));
    }
}
