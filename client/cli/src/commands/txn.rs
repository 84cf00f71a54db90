//! `txn`: works in a transaction by its id, one command after another, and shows what became of transactions.
//!
//! Only the node on which a transaction was begun can go on with it. When that node does not answer, the command has
//! the shards abort the transaction for good, so that it can tell the operator to begin again.

use crate::command::Command;
use crate::commands::get::with_binary_content;
use crate::commands::put::Put;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::hints::tell_hints;
use crate::output::Out;
use crate::table::table;
use crate::values::duration;
use crate::warnings::tell_warnings;
use phoenixmldb_client::v1::{self, QueryOptions, TransactionInfo};
use phoenixmldb_client::{Client, ClientError, Code, TransactionOptions};
use phoenixmldb_types::{Timestamp, shell};
use serde_json::{Value, json};
use std::time::Duration;

/// Run and inspect multi-document transactions
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster txn begin
  phoenixmldb-cluster txn list")]
pub(crate) enum Txn {
    /// Begin a transaction and print its ID
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn begin
  phoenixmldb-cluster txn begin --isolation snapshot --open-for 2m")]
    Begin {
        /// Isolation level
        #[arg(long, value_enum, default_value = "serializable")]
        isolation: Isolation,
        /// Transaction timeout [default: 60s]
        #[arg(long, value_parser = duration)]
        open_for: Option<Duration>,
        /// Reject writes
        #[arg(long)]
        read_only: bool,
        /// Queue for the documents that this transaction lost in a conflict
        #[arg(long, value_name = "ID", conflicts_with = "read_only")]
        retry_of: Option<String>,
    },
    /// Read a document in a transaction
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn get $TXN orders o1.xml
  phoenixmldb-cluster txn get $TXN orders o1.xml --json")]
    Get {
        /// Transaction ID
        id: String,
        /// Container name
        container: String,
        /// Document name
        name: String,
        /// Reserve the document, and fail the commit if it changes
        #[arg(long)]
        for_update: bool,
    },
    /// Store a document in a transaction
    // The name of the variant must not be that of the flattened struct: clap makes a group of each.
    #[command(
        name = "put",
        after_help = "\
Examples:
  phoenixmldb-cluster txn put $TXN orders o1.xml order.xml
  phoenixmldb-cluster txn put $TXN orders o1.xml order.xml --no-overwrite"
    )]
    Store {
        /// Transaction ID
        id: String,
        #[command(flatten)]
        put: Put,
    },
    /// Delete a document in a transaction
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn delete $TXN orders o1.xml
  phoenixmldb-cluster txn delete $TXN orders o1.xml --if-exists")]
    Delete {
        /// Transaction ID
        id: String,
        /// Container name
        container: String,
        /// Document name
        name: String,
        /// Succeed if the document does not exist
        #[arg(long)]
        if_exists: bool,
    },
    /// Run a query or update in a transaction
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn query $TXN \"count(collection('orders')//order)\"
  phoenixmldb-cluster txn query $TXN \"delete node collection('orders')//order[@status='old']/note\"")]
    Query {
        /// Transaction ID
        id: String,
        /// Query text
        query: String,
        /// Default container for collection() without an argument
        #[arg(long, default_value = "")]
        container: String,
    },
    /// Commit a transaction atomically
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn commit $TXN
  phoenixmldb-cluster txn commit $TXN --json")]
    Commit {
        /// Transaction ID
        id: String,
    },
    /// Roll back a transaction, discarding its writes
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn rollback $TXN
  phoenixmldb-cluster txn rollback $TXN --json")]
    Rollback {
        /// Transaction ID
        id: String,
    },
    /// List open and unresolved transactions
    #[command(
        alias = "ls",
        after_help = "\
Examples:
  phoenixmldb-cluster txn list
  phoenixmldb-cluster txn list --stuck --json"
    )]
    List {
        /// List only expired transactions that still hold locks
        #[arg(long)]
        stuck: bool,
    },
    /// Show the state of a transaction; outcomes are retained for 24 hours
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn show $TXN
  phoenixmldb-cluster txn show 65a1c0de4200001")]
    Show {
        /// Transaction ID, with or without the @node suffix
        id: String,
    },
    /// Abort another client's transaction, or permanently resolve an abandoned one
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster txn abort $TXN
  phoenixmldb-cluster txn abort 65a1c0de4200001")]
    Abort {
        /// Transaction ID, with or without the @node suffix
        id: String,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Isolation {
    /// Equivalent to running transactions one at a time
    Serializable,
    /// Conflicts only with writes to the same documents, so what it has read may change before it commits
    Snapshot,
}

impl From<Isolation> for v1::Isolation {
    fn from(isolation: Isolation) -> Self {
        match isolation {
            Isolation::Snapshot => Self::Snapshot,
            Isolation::Serializable => Self::Serializable,
        }
    }
}

impl Command for Txn {
    fn aim(&self) -> String {
        match self {
            Self::Begin { .. } => "begin a transaction".to_owned(),
            Self::Get { container, name, .. } => format!("read {container}/{name} in the transaction"),
            Self::Store { put, .. } => format!("store {}/{} in the transaction", put.container, put.name),
            Self::Delete { container, name, .. } => format!("delete {container}/{name} in the transaction"),
            Self::Query { .. } => "run the query in the transaction".to_owned(),
            Self::Commit { id } => format!("commit {id}"),
            Self::Rollback { id } => format!("roll back {id}"),
            Self::List { .. } => "list transactions".to_owned(),
            Self::Show { id } => format!("show {id}"),
            Self::Abort { id } => format!("abort {id}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (&global.out()?, &global.client()?);
        match self {
            Self::Begin { isolation, open_for, read_only, retry_of } => {
                let isolation = isolation.into();
                let timeout = open_for;
                begin(out, client, TransactionOptions { isolation, timeout, read_only, ..Default::default() }, retry_of)
                    .await
            }
            Self::Get { id, container, name, for_update } => get(out, client, &id, &container, &name, for_update).await,
            Self::Store { id, put } => store(out, client, &id, &put).await,
            Self::Delete { id, container, name, if_exists } => {
                let deleted = client.resume(&id).delete(&container, &name, if_exists).await;
                let deleted = in_transaction(client, &id, deleted).await?;
                if out.json() {
                    out.value("Document", &json!({ "container": container, "name": name, "deleted": deleted }))?;
                }
                Ok(())
            }
            Self::Query { id, query, container } => execute(out, client, &id, &query, container).await,
            Self::Commit { id } => commit(out, client, &id).await,
            Self::Rollback { id } | Self::Abort { id } => end(out, client, &id).await,
            Self::Show { id } => show(out, &client.get_transaction(&id, false).await?),
            Self::List { stuck } => list(out, client, stuck).await,
        }?;
        Ok(Exit::Ok)
    }
}

async fn begin(
    out: &Out,
    client: &Client,
    options: TransactionOptions,
    retry_of: Option<String>,
) -> Result<(), CliError> {
    let begun = match retry_of {
        Some(failed) => client.begin_retry(&failed, options).await?,
        None => client.begin(options).await?,
    };
    let info = begun.info().clone();
    // Dropped without this, the transaction would be rolled back when the command ends.
    begun.keep();
    if out.json() {
        return out.value("Transaction", &value(&info));
    }
    out.line(&info.transaction_id)?;
    out.note(&format!("open for {}", seconds(info.timeout_ms)));
    Ok(())
}

async fn get(
    out: &Out,
    client: &Client,
    id: &str,
    container: &str,
    name: &str,
    for_update: bool,
) -> Result<(), CliError> {
    let txn = client.resume(id);
    let answer = if for_update { txn.get_for_update(container, name).await } else { txn.get(container, name).await };
    let answer = in_transaction(client, id, answer).await?;
    let text = String::from_utf8_lossy(&answer.content).into_owned();
    if !out.json() {
        let is_binary = answer.format() == phoenixmldb_client::v1::DocumentFormat::Binary;
        return if is_binary { out.bytes(&answer.content) } else { out.line(&text) };
    }
    let info = answer.document.unwrap_or_default();
    out.value(
        "Document",
        &with_binary_content(json!({ "container": info.container, "name": info.name, "version": info.version.to_string(), "content": text, "metadata": answer.metadata.unwrap_or_default().values }), &info, &answer.content),
    )
}

async fn store(out: &Out, client: &Client, id: &str, put: &Put) -> Result<(), CliError> {
    let content = put.text(&format!("txn put {id}"))?;
    let txn = client.resume(id);
    let info = match put.media_type() {
        Some(media_type) => txn.put_binary(&put.container, &put.name, media_type, content, put.options()).await,
        None => txn.put_with(&put.container, &put.name, content, put.options()).await,
    };
    let info = in_transaction(client, id, info).await?;
    tell_warnings(&info.warnings);
    if out.json() {
        out.value(
            "Document",
            &json!({ "container": info.container, "name": info.name, "shard": info.shard, "bytes": info.bytes }),
        )?;
    }
    Ok(())
}

async fn execute(out: &Out, client: &Client, id: &str, query: &str, container: String) -> Result<(), CliError> {
    let options = QueryOptions { default_container: container, hints: !out.is_quiet(), ..QueryOptions::default() };
    let result = client.resume(id).execute_with(query, Vec::new(), options).await;
    let result = in_transaction(client, id, result).await?;
    tell_warnings(&result.summary.warnings);
    tell_hints(out, &result.summary.hints);
    if out.json() {
        let items: Vec<Value> =
            result.items.iter().map(|item| json!({ "text": item.text, "kind": item.kind })).collect();
        return out.value("Result", &json!({ "items": items, "documentsChanged": result.summary.documents_changed }));
    }
    for item in &result.items {
        out.line(&item.text)?;
    }
    tell_changed(out, result.summary.documents_changed);
    Ok(())
}

async fn commit(out: &Out, client: &Client, id: &str) -> Result<(), CliError> {
    let done = client.resume(id).commit().await?;
    if out.json() {
        return out.value(
            "Commit",
            &json!({ "id": id, "commitTimestamp": done.commit_timestamp.to_string(), "documents": done.documents, "shards": done.shards }),
        );
    }
    out.line(&format!("committed at {}", done.commit_timestamp))
}

/// Rolls a transaction back, for `rollback` and `abort`. An id without its node may be open on any node.
async fn end(out: &Out, client: &Client, id: &str) -> Result<(), CliError> {
    if id.contains('@') {
        let rolled_back = match client.resume(id).rollback().await {
            Ok(rolled_back) => rolled_back,
            Err(error) => abort_lost(client, id, error).await.map(|()| true)?,
        };
        return tell_ended(out, id, rolled_back);
    }
    let open = client.list_transactions(false).await?.transactions.into_iter().find(|info| info.id == id);
    match open.filter(|info| info.transaction_id.contains('@')) {
        Some(info) => tell_ended(out, id, client.resume(&info.transaction_id).rollback().await?),
        // No node holds the transaction open: the shards abort it for good, unless it was committed.
        None => show(out, &client.get_transaction(id, true).await?),
    }
}

/// Passes on the answer to a call in a transaction. Error: the call's own; or that the transaction is lost together
/// with its node, and is now aborted.
pub(crate) async fn in_transaction<T>(
    client: &Client,
    id: &str,
    answer: Result<T, ClientError>,
) -> Result<T, CliError> {
    let error = match answer {
        Ok(answer) => return Ok(answer),
        Err(error) => error,
    };
    abort_lost(client, id, error).await?;
    let why = "the transaction's node is unreachable or no longer knows it; none of its writes were applied";
    Err(CliError::new(Exit::Failed, why).next("retry the transaction: phoenixmldb-cluster txn begin"))
}

/// Has the shards abort a transaction after its node has failed to answer with `refused`. An id without its node is
/// left alone: the transaction may be open on any node.
///
/// Errors: `refused`, when the node did answer, or when the shards cannot tell; or that the transaction was committed.
async fn abort_lost(client: &Client, id: &str, refused: ClientError) -> Result<(), CliError> {
    let is_lost = matches!(refused, ClientError::Unreachable { .. })
        || matches!(refused.code(), Some(Code::NotLeader | Code::TxnNotFound));
    if !is_lost || !id.contains('@') {
        return Err(refused.into());
    }
    match client.get_transaction(id, true).await {
        Ok(info) if info.state == "aborted" => Ok(()),
        Ok(info) if info.state == "committed" => {
            let why = format!("the transaction was committed at {}", info.commit_timestamp);
            Err(CliError::new(Exit::Refused, why)
                .next(format!("phoenixmldb-cluster txn show {}", shell::operands([id]))))
        }
        Ok(_) | Err(_) => Err(refused.into()),
    }
}

/// Notes how many documents an update has changed.
pub(crate) fn tell_changed(out: &Out, documents: u64) {
    if documents > 0 {
        out.note(&format!("{documents} document{} changed", if documents == 1 { "" } else { "s" }));
    }
}

fn tell_ended(out: &Out, id: &str, rolled_back: bool) -> Result<(), CliError> {
    if out.json() {
        return out.value("Rollback", &json!({ "id": id, "rolledBack": rolled_back }));
    }
    out.line(if rolled_back { "rolled back" } else { "the transaction had already ended" })
}

fn seconds(ms: u64) -> String {
    if ms.is_multiple_of(1_000) { format!("{} s", ms / 1_000) } else { format!("{ms} ms") }
}

fn isolation(info: &TransactionInfo) -> &'static str {
    match v1::Isolation::try_from(info.isolation) {
        Ok(v1::Isolation::Serializable) => "serializable",
        Ok(v1::Isolation::Snapshot) => "snapshot",
        Ok(v1::Isolation::Unspecified) | Err(_) => "",
    }
}

fn value(info: &TransactionInfo) -> Value {
    json!({
        "id": info.id,
        "transactionId": info.transaction_id,
        "state": info.state,
        "node": info.node,
        "isolation": isolation(info),
        "readOnly": info.read_only,
        "startTimestamp": info.start_timestamp.to_string(),
        "commitTimestamp": info.commit_timestamp.to_string(),
        "timeoutMs": info.timeout_ms,
        "deadlineTimestamp": info.deadline_timestamp.to_string(),
        "deadlineMs": Timestamp(info.deadline_timestamp).ms(),
        "ageMs": info.age_ms,
        "writes": info.writes,
        "shards": info.shards,
        "locks": info.locks,
        "stuck": info.stuck,
        "reason": info.reason,
    })
}

fn show(out: &Out, info: &TransactionInfo) -> Result<(), CliError> {
    if out.json() {
        return out.value("Transaction", &value(info));
    }
    let mut text = format!("Transaction: {}\nState: {}\n", info.transaction_id, info.state);
    let mut line = |name: &str, value: String| {
        if !value.is_empty() {
            text.push_str(&format!("{name}: {value}\n"));
        }
    };
    let number = |value: u64| if value == 0 { String::new() } else { value.to_string() };
    line("Why", info.reason.clone());
    line("Isolation", isolation(info).to_owned());
    line("Started at", number(info.start_timestamp));
    line("Committed at", number(info.commit_timestamp));
    if info.timeout_ms > 0 {
        line("Open for", format!("{} of {}", seconds(info.age_ms), seconds(info.timeout_ms)));
    }
    line("Documents written", number(info.writes));
    line("Shards", info.shards.iter().map(u32::to_string).collect::<Vec<_>>().join(", "));
    out.text(&text)
}

async fn list(out: &Out, client: &Client, stuck: bool) -> Result<(), CliError> {
    let found = client.list_transactions(stuck).await?;
    if out.json() {
        let items: Vec<Value> = found.transactions.iter().map(value).collect();
        out.value("TransactionList", &json!({ "items": items, "missingNodes": found.missing_nodes }))?;
    } else {
        let head = ["TRANSACTION", "STATE", "AGE", "WRITES", "LOCKS", "SHARDS", "NODE"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        for info in &found.transactions {
            let state = if info.stuck { format!("{}, stuck", info.state) } else { info.state.clone() };
            let shards = info.shards.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
            rows.push(vec![
                info.id.clone(),
                state,
                seconds(info.age_ms),
                info.writes.to_string(),
                info.locks.to_string(),
                shards,
                info.node.clone(),
            ]);
        }
        out.text(&table(&rows))?;
    }
    if !found.missing_nodes.is_empty() {
        out.note(&format!("the list is incomplete: no response from {}", found.missing_nodes.join(", ")));
    }
    Ok(())
}
