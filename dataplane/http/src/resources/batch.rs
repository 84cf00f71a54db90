//! `POST /v1/batch`: puts, deletes and updates in one transaction.

use crate::auto_commit;
use crate::binary::checked_media_type;
use crate::body::RequestBody;
use crate::context::Context;
use crate::document_text::content_of_members;
use crate::limits::{BATCH_BODY_BYTES_MAX, BATCH_OPERATIONS_MAX, BATCH_VALUES_MAX};
use crate::media::{ContentType, JSON};
use crate::parameters::{isolation, number, wrong_value};
use crate::{json, variables, views};
use axum::response::Response;
use phoenixmldb_proto::local::{Script, Step};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    Metadata, QueryOptions, TransactionDeleteRequest, TransactionExecuteRequest, TransactionPutRequest,
};
use phoenixmldb_proto::violations::with_list;
use phoenixmldb_types::Code;
use serde::de::{Error, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    #[serde(borrow, deserialize_with = "bounded_operations")]
    operations: Vec<&'a RawValue>,
    isolation: Option<String>,
}

/// Stops at the limit, instead of first allocating a list of any length.
fn bounded_operations<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<&'de RawValue>, D::Error> {
    struct Bounded;

    impl<'de> Visitor<'de> for Bounded {
        type Value = Vec<&'de RawValue>;

        fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            formatter.write_str("a list of operations")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let mut operations = Vec::new();
            while operations.len() <= BATCH_OPERATIONS_MAX
                && let Some(operation) = list.next_element()?
            {
                operations.push(operation);
            }
            match operations.len() {
                1..=BATCH_OPERATIONS_MAX => Ok(operations),
                _ => Err(A::Error::custom(format!("expected 1 to {BATCH_OPERATIONS_MAX} operations"))),
            }
        }
    }

    deserializer.deserialize_seq(Bounded)
}

#[derive(Deserialize)]
struct Tag {
    op: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Put<'a> {
    #[serde(rename = "op")]
    _op: IgnoredAny,
    container: String,
    name: String,
    content: Option<String>,
    content_base64: Option<String>,
    media_type: Option<String>,
    label: Option<String>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
    if_version: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Delete {
    #[serde(rename = "op")]
    _op: IgnoredAny,
    container: String,
    name: String,
    if_version: Option<String>,
    if_exists: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Update<'a> {
    #[serde(rename = "op")]
    _op: IgnoredAny,
    query: String,
    #[serde(borrow)]
    variables: Option<&'a RawValue>,
    container: Option<String>,
}

fn step(text: &str, what: &str) -> Result<Step, Problem> {
    let version = |version: Option<String>| version.map(|version| number("ifVersion", &version)).transpose();
    Ok(match json::parse::<Tag>(text, what)?.op.as_str() {
        "put" => {
            let put: Put<'_> = json::parse(text, what)?;
            let content = content_of_members(put.content, put.content_base64, put.media_type.is_some(), what)?;
            Step::Put(TransactionPutRequest {
                container: put.container,
                name: put.name,
                label: put.label,
                content: content.into(),
                media_type: checked_media_type(put.media_type, what)?,
                metadata: json::parse_member(put.metadata, "metadata")?.map(|values| Metadata { values }),
                if_version: version(put.if_version)?,
                ..TransactionPutRequest::default()
            })
        }
        "delete" => {
            let delete: Delete = json::parse(text, what)?;
            Step::Delete(TransactionDeleteRequest {
                container: delete.container,
                name: delete.name,
                if_exists: delete.if_exists.unwrap_or(false),
                if_version: version(delete.if_version)?,
                ..TransactionDeleteRequest::default()
            })
        }
        "update" => {
            let update: Update<'_> = json::parse(text, what)?;
            let default_container = update.container.unwrap_or_default();
            Step::Execute(TransactionExecuteRequest {
                query: update.query,
                variables: variables::from_json(update.variables)?,
                options: Some(QueryOptions { default_container, method: "auto".to_owned(), ..QueryOptions::default() }),
                ..TransactionExecuteRequest::default()
            })
        }
        other => return Err(wrong_value("op", other, "put, delete or update")),
    })
}

fn parse(text: &str) -> Result<Script, Problem> {
    let batch: Batch<'_> = json::parse(text, "the batch")?;
    let mut steps = Vec::new();
    let mut variable_values = 0;
    for (index, operation) in batch.operations.iter().enumerate() {
        let parsed = step(operation.get(), &format!("operation {index}"));
        let parsed = parsed.map_err(|problem| problem.with("operation", index))?;
        if let Step::Execute(request) = &parsed {
            variable_values += request.variables.iter().map(|variable| 1 + variable.values.len()).sum::<usize>();
        }
        if variable_values > BATCH_VALUES_MAX {
            let message = format!("the variables of a batch are limited to {} values", BATCH_VALUES_MAX);
            return Err(Problem::new(Code::TooLarge, message).with("operation", index));
        }
        steps.push(parsed);
    }
    Ok(Script::batch(steps, isolation(batch.isolation.as_deref())?))
}

pub(crate) async fn apply(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let kind = ContentType::of(&context.headers);
    kind.require(&context.method, &[JSON])?;
    let batch = parse(&body.read_text_up_to(BATCH_BODY_BYTES_MAX, &kind).await?)?;
    let committed = auto_commit::run(&context, batch).await?;
    let mut response = json::ok(&with_list(views::commit(&committed.commit), "warnings", &committed.warnings));
    auto_commit::describe(&committed, &mut response);
    Ok(response)
}
