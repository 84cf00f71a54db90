//! `/v1/transactions`. The node forwards the calls for a transaction that another node has begun.

use super::with_header;
use crate::body::RequestBody;
use crate::context::Context;
use crate::json::{self, without_nulls};
use crate::parameters::isolation;
use crate::views::{self, non_empty};
use axum::http::{StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    BeginTransactionRequest, CommitTransactionRequest, GetTransactionRequest, Isolation, ListTransactionsRequest,
    RollbackTransactionRequest, TransactionInfo,
};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Options {
    isolation: Option<String>,
    timeout_ms: Option<u64>,
    read_only: Option<bool>,
    will_retry: Option<bool>,
    retry_of: Option<String>,
}

fn view(info: &TransactionInfo) -> Value {
    without_nulls(json!({
        "id": non_empty(&info.transaction_id).unwrap_or(&info.id),
        "node": info.node,
        "state": info.state,
        "isolation": if info.isolation() == Isolation::Serializable { "serializable" } else { "snapshot" },
        "readOnly": info.read_only,
        "startTimestamp": info.start_timestamp.to_string(),
        "commitTimestamp": (info.commit_timestamp != 0).then(|| info.commit_timestamp.to_string()),
        "timeoutMs": info.timeout_ms,
        "ageMs": info.age_ms,
        "writes": info.writes,
        "locks": info.locks,
        "shards": info.shards,
        "stuck": info.stuck,
        "reason": non_empty(&info.reason),
    }))
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let request = ListTransactionsRequest { stuck: context.parameters.flag("stuck")? };
    let listed = context.services.list_transactions(request).await?.into_inner();
    let transactions: Value = listed.transactions.iter().map(view).collect();
    Ok(json::ok(&json!({ "transactions": transactions, "missingNodes": listed.missing_nodes })))
}

pub(crate) async fn begin(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let options: Options = context.read_options(&mut body).await?;
    let request = BeginTransactionRequest {
        isolation: isolation(options.isolation.as_deref())?.into(),
        timeout_ms: options.timeout_ms,
        read_only: options.read_only.unwrap_or(false),
        will_retry: options.will_retry.unwrap_or(false),
        retry_of: options.retry_of.unwrap_or_default(),
        ..BeginTransactionRequest::default()
    };
    let begun = context.services.begin_transaction(request).await?.into_inner();
    let info = begun.transaction.unwrap_or_default();
    let location = format!("/v1/transactions/{}", info.transaction_id);
    Ok(with_header(json::respond(StatusCode::CREATED, &view(&info)), header::LOCATION, &location))
}

pub(crate) async fn get(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let request = GetTransactionRequest { transaction_id: context.name(), settle: context.parameters.flag("settle")? };
    let found = context.services.get_transaction(request).await?.into_inner();
    Ok(json::ok(&view(&found.transaction.unwrap_or_default())))
}

pub(crate) async fn rollback(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let request = RollbackTransactionRequest { transaction_id: context.name() };
    let outcome = context.services.rollback_transaction(request).await?.into_inner();
    Ok(json::ok(&json!({ "rolledBack": outcome.rolled_back })))
}

pub(crate) async fn commit(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let request = CommitTransactionRequest { transaction_id: context.name() };
    Ok(json::ok(&views::commit(context.services.commit_transaction(request).await?.get_ref())))
}
