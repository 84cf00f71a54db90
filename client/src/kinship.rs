//! Decides which of two clusters is the primary. Pure.

use phoenixmldb_proto::admin::{Topology, TopologySite};

/// What the cluster behind a seed is to the client's own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kinship {
    Unrelated,
    /// Its standby, or a primary that it has replaced.
    Follower,
    Primary,
}

pub(crate) fn site_of(topology: &Topology) -> TopologySite {
    let alone = || TopologySite { lineage: topology.incarnation.clone(), ..TopologySite::default() };
    topology.site.clone().unwrap_or_else(alone)
}

pub(crate) fn kinship(own: &TopologySite, other: &TopologySite) -> Kinship {
    if other.lineage != own.lineage {
        Kinship::Unrelated
    } else if !other.standby && (other.takeovers > own.takeovers || own.standby && other.takeovers == own.takeovers) {
        Kinship::Primary
    } else {
        Kinship::Follower
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_turns_only_to_the_latest_primary_of_its_lineage() {
        let site = |lineage: &str, standby, takeovers| TopologySite {
            lineage: lineage.to_owned(),
            standby,
            takeovers,
            promoted_ms: 0,
        };
        for (own, other, expected) in [
            (site("a", true, 0), site("a", false, 0), Kinship::Primary),
            (site("a", false, 0), site("a", false, 1), Kinship::Primary),
            (site("a", false, 0), site("a", true, 0), Kinship::Follower),
            (site("a", false, 1), site("a", false, 0), Kinship::Follower),
            (site("a", true, 2), site("a", false, 1), Kinship::Follower),
            (site("a", true, 0), site("b", false, 1), Kinship::Unrelated),
        ] {
            assert_eq!(kinship(&own, &other), expected, "{own:?} and {other:?}");
        }
    }
}
