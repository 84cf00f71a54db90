//! Exit codes: one table, which `help exit-codes` prints.

use crate::table::table;

/// How the program ends. [`Exit::TABLE`] says what each code means.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exit {
    Ok = 0,
    Failed = 1,
    Usage = 2,
    Query = 3,
    Auth = 4,
    Unhealthy = 5,
    Unreachable = 6,
    Timeout = 7,
    Refused = 8,
    Partial = 9,
    Interrupted = 130,
}

impl Exit {
    pub const TABLE: &'static [(Self, &'static str)] = &[
        (Self::Ok, "success"),
        (Self::Failed, "failure"),
        (Self::Usage, "invalid command line"),
        (Self::Query, "the query is invalid or failed; its W3C error code is on stderr"),
        (Self::Auth, "authentication failed or permission denied"),
        (Self::Unhealthy, "the cluster is not healthy"),
        (Self::Unreachable, "no node is reachable"),
        (Self::Timeout, "timed out"),
        (Self::Refused, "rejected before anything was changed"),
        (Self::Partial, "partially completed; safe to run again"),
        (Self::Interrupted, "interrupted by Ctrl-C"),
    ];

    /// What to type next, where an error has no advice of its own.
    #[must_use]
    pub const fn next(self) -> &'static str {
        match self {
            Self::Usage => "phoenixmldb-cluster --help",
            Self::Query => "phoenixmldb-cluster query --help",
            Self::Unreachable => "specify a running node with --endpoint host:5432 or PHOENIXMLDB_ENDPOINTS",
            Self::Ok
            | Self::Failed
            | Self::Auth
            | Self::Unhealthy
            | Self::Timeout
            | Self::Refused
            | Self::Partial
            | Self::Interrupted => "phoenixmldb-cluster status",
        }
    }
}

/// [`Exit::TABLE`] as it is printed.
#[must_use]
pub fn text() -> String {
    let rows: Vec<Vec<String>> =
        Exit::TABLE.iter().map(|(exit, text)| vec![(*exit as u8).to_string(), (*text).to_owned()]).collect();
    table(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_listed_once_in_their_order() {
        let codes: Vec<u8> = Exit::TABLE.iter().map(|(exit, _)| *exit as u8).collect();
        assert_eq!(codes, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 130]);
        assert!(text().contains("\n8    rejected before anything was changed\n"), "{}", text());
    }
}
