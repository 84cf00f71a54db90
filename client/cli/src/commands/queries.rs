//! `queries`: what runs now, on all nodes. `top_queries.rs` has `--top`.

use super::top_queries;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, shown};
use crate::table::table;
use clap::builder::PossibleValuesParser;
use phoenixmldb_client::v1::RunningQuery;
use phoenixmldb_status::query_statistics::{ORDERS, order_named};
use phoenixmldb_tui::format::{cut, span};
use serde_json::{Value, json};

/// Columns of a query's text, unless all of it is asked for.
const TEXT_COLUMNS: usize = 60;

/// List running queries, or the most expensive query shapes
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster queries
  phoenixmldb-cluster queries -o wide
  phoenixmldb-cluster queries --top
  phoenixmldb-cluster queries --top --sort memory --limit 5 --json")]
pub(crate) struct Queries {
    /// List what each query shape and endpoint has cost since the nodes started
    #[arg(long)]
    top: bool,
    /// With --top, the figure to sort by, highest first
    #[arg(long, value_name = "FIGURE", requires = "top", default_value = "time", value_parser = PossibleValuesParser::new(ORDERS.map(|(name, _)| name)))]
    sort: String,
    /// With --top, the maximum number of rows
    #[arg(long, value_name = "ROWS", requires = "top", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    /// With --top, add a column with the number of shards that an execution asks
    #[arg(long, requires = "top")]
    shards: bool,
}

impl Command for Queries {
    fn aim(&self) -> String {
        if self.top { "list query statistics" } else { "list running queries" }.to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        if self.top {
            let order = order_named(&self.sort).unwrap_or_default();
            top_queries::show(&out, &client.list_query_statistics(order, self.limit).await?, self.shards)?;
            return Ok(Exit::Ok);
        }
        let running = client.list_queries().await?;
        if out.json() {
            let items: Vec<Value> = running.queries.iter().map(value).collect();
            out.value("QueryList", &json!({ "items": items, "missingNodes": running.missing_nodes }))?;
        } else {
            out.text(&rows(&out, &running.queries))?;
        }
        if !running.missing_nodes.is_empty() {
            out.note(&format!("the list is incomplete: no response from {}", running.missing_nodes.join(", ")));
        }
        Ok(Exit::Ok)
    }
}

fn value(query: &RunningQuery) -> Value {
    json!({
        "id": query.id,
        "node": query.node,
        "ageMs": query.age_ms,
        "timeoutMs": query.timeout_ms,
        "deadlineMs": query.deadline_ms,
        "items": query.items,
        "bytes": query.bytes,
        "peerAddress": query.peer_address,
        "transactionId": query.transaction_id,
        "text": query.text,
    })
}

/// Tenths of a second matter for a query that has just begun: `0.4s`, `12s`, `1m42s`.
fn time(ms: u64) -> String {
    if ms < 10_000 { format!("{}.{}s", ms / 1_000, ms % 1_000 / 100) } else { span(ms) }
}

fn rows(out: &Out, queries: &[RunningQuery]) -> String {
    let mut head = vec!["QUERY", "AGE", "LEFT", "ITEMS", "BYTES", "FROM"];
    head.extend(out.wide().then_some("TRANSACTION"));
    head.push("TEXT");
    let mut rows = vec![head.into_iter().map(str::to_owned).collect::<Vec<_>>()];
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    for query in queries {
        let mut row = vec![
            query.id.clone(),
            time(query.age_ms),
            time(query.timeout_ms.saturating_sub(query.age_ms)),
            query.items.to_string(),
            query.bytes.to_string(),
            or_dash(&query.peer_address),
        ];
        row.extend(out.wide().then(|| or_dash(&query.transaction_id)));
        // One line, on a terminal and in a file: a query must not look like another row.
        let line = query.text.split_whitespace().collect::<Vec<_>>().join(" ");
        row.push(if out.wide() { shown(&line).into_owned() } else { cut(&shown(&line), TEXT_COLUMNS) });
        rows.push(row);
    }
    table(&rows)
}
