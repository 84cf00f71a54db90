//! Finds certificates that expire soon in the metrics of the nodes, for `secure` and `doctor`.

use phoenixmldb_status::Finding;
use phoenixmldb_status::format::plural;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Remaining validity below which a certificate is reported, in milliseconds. The node's log and the alert rule use the
/// same 20 days.
const WARN_MS: u64 = 20 * DAY_MS;

/// The value of the `certificate` label, and the expiry in milliseconds since 1970. `None`: the line is about something else.
fn sample(line: &str) -> Option<(&str, u64)> {
    let rest = line.strip_prefix("phoenixmldb_certificate_end_timestamp_seconds{certificate=\"")?;
    let (kind, seconds) = rest.split_once("\"} ")?;
    let seconds = seconds.parse::<u64>().ok().filter(|seconds| *seconds > 0)?;
    Some((kind, seconds.saturating_mul(1_000)))
}

fn finding(node: &str, kind: &str, left_ms: u64) -> Option<Finding> {
    let (name, next) = match kind {
        "given" => (
            format!("the server certificate of {node} (--tls-cert)"),
            format!("replace its files, then send SIGHUP to {node}"),
        ),
        "cluster" => (
            format!("the cluster certificate of {node}"),
            format!("renewal is automatic; look for the reason why it fails in the log of {node}"),
        ),
        "authority" => {
            ("the certificate of the cluster's CA".to_owned(), "phoenixmldb-cluster secure --new-authority".to_owned())
        }
        "chain" => (
            "the certificate chain of the external CA".to_owned(),
            "have the cluster's CA signed again: phoenixmldb-cluster secure --request cluster.csr".to_owned(),
        ),
        _ => return None,
    };
    let what = match usize::try_from(left_ms / DAY_MS).unwrap_or(usize::MAX) {
        _ if left_ms == 0 => format!("{name} has expired"),
        0 => format!("{name} expires in less than a day"),
        days => format!("{name} expires in {}", plural(days, "day")),
    };
    Some(Finding { check: "certificates", what, cost: "TLS connections fail when a certificate has expired", next })
}

/// The certificates that expire soon or have expired. `pages` has the name and the metrics of each node.
pub(crate) fn expiring(pages: &[(String, String)], now_ms: u64) -> Vec<Finding> {
    let mut found = Vec::new();
    for (node, page) in pages {
        for (kind, ends_ms) in page.lines().filter_map(sample) {
            let left_ms = ends_ms.saturating_sub(now_ms);
            // Every node reports the certificates that the cluster shares.
            let new = finding(node, kind, left_ms).filter(|new| left_ms < WARN_MS && !found.contains(new));
            found.extend(new);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_certificate_near_its_end_is_reported_once() {
        let page = |node: &str, days: [u64; 4]| {
            let line = |(kind, day): (&str, u64)| {
                format!(
                    "phoenixmldb_certificate_end_timestamp_seconds{{certificate=\"{kind}\"}} {}\n",
                    day * DAY_MS / 1_000
                )
            };
            let lines: Vec<String> =
                ["cluster", "given", "authority", "chain"].into_iter().zip(days).map(line).collect();
            (node.to_owned(), lines.concat())
        };
        let pages = [page("node1", [120, 102, 3_000, 101]), page("node2", [99, 0, 3_000, 101])];
        let found: Vec<String> = expiring(&pages, 100 * DAY_MS).into_iter().map(|found| found.what).collect();
        assert_eq!(
            found,
            [
                "the server certificate of node1 (--tls-cert) expires in 2 days",
                "the certificate chain of the external CA expires in 1 day",
                "the cluster certificate of node2 has expired",
            ]
        );
    }
}
