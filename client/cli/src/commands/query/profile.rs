//! What a query has cost, as `--timing` and `--profile` print it.

use crate::table::table;
use phoenixmldb_client::v1::{QuerySummary, ShardStats};
use phoenixmldb_status::format::plural;
use std::collections::BTreeSet;

fn ms(us: u64) -> String {
    format!("{:.1} ms", us as f64 / 1000.0)
}

fn whole(summary: &QuerySummary) -> String {
    format!(
        "{}{} in {}, shards {} of {}{}",
        plural(summary.items as usize, "item"),
        if summary.truncated { " (truncated)" } else { "" },
        ms(summary.elapsed_us),
        summary.shards_queried,
        summary.shards_total,
        if summary.restricted_by.is_empty() { String::new() } else { format!(", by {}", summary.restricted_by) }
    )
}

/// A line for the whole query, and one for each shard.
pub(super) fn timing(summary: &QuerySummary) -> String {
    let line = |ShardStats { shard, node, documents, items, elapsed_us, .. }: &ShardStats| {
        let (documents, items) = (plural(*documents as usize, "document"), plural(*items as usize, "item"));
        format!("\n  shard {shard} on {node}: {documents}, {items}, {}", ms(*elapsed_us))
    };
    whole(summary) + &summary.shards.iter().map(line).collect::<String>()
}

/// The operator tree, a row for each shard with the slowest first, why columns did not suffice, and a line for the whole query.
pub(super) fn profile(summary: &QuerySummary) -> String {
    let head =
        ["SHARD", "NODE", "EXPECTED", "SCANNED", "BYTES", "ITEMS", "TIME", "ACCESS PATH"].map(str::to_owned).to_vec();
    let row = |shard: &ShardStats| {
        vec![
            shard.shard.to_string(),
            shard.node.clone(),
            shard.expected_documents.map_or_else(|| "-".to_owned(), |expected| expected.to_string()),
            shard.documents.to_string(),
            shard.bytes.to_string(),
            shard.items.to_string(),
            ms(shard.elapsed_us),
            if shard.found_by.is_empty() { "-".to_owned() } else { shard.found_by.clone() },
        ]
    };
    let mut shards: Vec<&ShardStats> = summary.shards.iter().collect();
    shards.sort_by_key(|shard| std::cmp::Reverse(shard.elapsed_us));
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(shards.into_iter().map(row)).collect();
    let shards = if summary.shards.is_empty() { String::new() } else { table(&rows) };
    let plan: String = summary.plan.lines().flat_map(|line| [line, "\n"]).collect();
    let reasons: BTreeSet<&str> =
        summary.shards.iter().flat_map(|shard| shard.read_reason.split_terminator("; ")).collect();
    let reasons: String =
        reasons.into_iter().flat_map(|reason| ["documents were read because ", reason, "\n"]).collect();
    plan + &shards + &reasons + &whole(summary)
}
