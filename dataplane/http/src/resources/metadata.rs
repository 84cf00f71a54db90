//! `/v1/containers/{container}/metadata/{name}`.

use super::documents::Download;
use crate::auto_commit;
use crate::body::RequestBody;
use crate::conditions::{EntityTags, check_read, current_version, set_etag};
use crate::context::Context;
use crate::media::{ContentType, JSON, MERGE_PATCH};
use crate::{json, write_id};
use axum::response::Response;
use futures::FutureExt;
use phoenixmldb_proto::local::{Output, Precondition, Script, Step};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{DocumentFormat, GetDocumentRequest, Isolation, Metadata, TransactionSetMetadataRequest};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeMap;

fn respond(metadata: Option<&Metadata>) -> Response {
    json::ok(&metadata.map_or_else(|| json!({}), |metadata| json!(metadata.values)))
}

pub(crate) async fn get(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let download = Download::open(&context, DocumentFormat::Unspecified).await?;
    let mut response = respond(download.head.metadata.as_ref());
    check_read(&context, &mut response, download.version(), "")?;
    download.describe(&mut response);
    Ok(response)
}

async fn read<T: DeserializeOwned>(context: &Context, body: &mut RequestBody, accepted: &[&str]) -> Result<T, Problem> {
    let kind = ContentType::of(&context.headers);
    kind.require(&context.method, accepted)?;
    json::parse(&body.read_text(&kind).await?, "the metadata")
}

pub(crate) async fn replace(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let values = read(&context, &mut body, &[JSON]).await?;
    let set = Some(Metadata { values });
    change(&context, TransactionSetMetadataRequest { set, replace: true, ..Default::default() }).await
}

pub(crate) async fn patch(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let patch: BTreeMap<String, Option<String>> = read(&context, &mut body, &[MERGE_PATCH, JSON]).await?;
    let mut request = TransactionSetMetadataRequest::default();
    for (key, value) in patch {
        match value {
            Some(value) => drop(request.set.get_or_insert_default().values.insert(key, value)),
            None => request.remove.push(key),
        }
    }
    change(&context, request).await
}

fn version_matches(tags: EntityTags, context: &Context) -> Precondition {
    let text = format!("{tags:?}");
    let terms = (tags, context.services.clone(), context.container(), context.name());
    let check = move || {
        let (tags, services, container, name) = terms.clone();
        async move { tags.require(current_version(&services, None, container, name).await?).map(drop) }.boxed()
    };
    Precondition { text, check: Box::new(check) }
}

async fn change(context: &Context, request: TransactionSetMetadataRequest) -> Result<Response, Problem> {
    let services = &context.services;
    let request = TransactionSetMetadataRequest { container: context.container(), name: context.name(), ..request };
    let tags = EntityTags::required(context);
    if let Some(transaction_id) = context.transaction()? {
        if let Some(tags) = tags {
            let transaction = Some(transaction_id.clone());
            tags.require(current_version(services, transaction, context.container(), context.name()).await?)?;
        }
        let request =
            TransactionSetMetadataRequest { transaction_id, write_id: write_id::of(context).await?, ..request };
        return Ok(respond(services.transaction_set_metadata(request).await?.into_inner().metadata.as_ref()));
    }
    let step = Step::SetMetadata(request, tags.map(|tags| version_matches(tags, context)));
    let committed = auto_commit::run(context, Script::single(step, Isolation::Snapshot)).await?;
    let version = committed.commit.commit_timestamp;
    let metadata = match &committed.output {
        Output::Metadata(metadata) => Some(metadata.clone()),
        _ => {
            let request =
                GetDocumentRequest { container: context.container(), name: context.name(), ..Default::default() };
            let request = GetDocumentRequest { at_timestamp: Some(version), ..request };
            let mut pieces = services.get_pieces(request).await?.into_inner();
            pieces.message().await?.and_then(|piece| piece.head?.metadata)
        }
    };
    let mut response = respond(metadata.as_ref());
    auto_commit::describe(&committed, &mut response);
    // A commit that wrote nothing did not create a version.
    if committed.commit.documents > 0 {
        set_etag(&mut response, version, "");
    }
    Ok(response)
}
