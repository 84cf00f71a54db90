//! `/v1/containers`.

use super::rules::{self, RuleMembers};
use super::with_header;
use crate::body::RequestBody;
use crate::conditions::{exists_as_precondition, only_creates};
use crate::context::Context;
use crate::json::{self, without_nulls};
use crate::media::{ContentType, JSON, MERGE_PATCH};
use crate::views::non_empty;
use crate::write_id::call_id;
use axum::http::{StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ContainerInfo, ContainerOptions, ContainerPlacement, ContainerSettings, CreateContainerRequest,
    DeleteContainerRequest, GetContainerRequest, ListContainersRequest, RenameContainerRequest, SetRulesRequest,
    UpdateContainerRequest,
};
use phoenixmldb_types::Label;
use phoenixmldb_types::retention::check_period;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase")]
struct Options {
    shard_key_path: Option<String>,
    preserve_whitespace: Option<bool>,
    indexes: Option<Vec<String>>,
    compact: Option<bool>,
    colocate_with: Option<String>,
    placement_group: Option<String>,
    #[serde(flatten)]
    rules: RuleMembers,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Rename {
    new_name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Settings {
    #[serde(default)]
    add_labels: Vec<String>,
    #[serde(default, deserialize_with = "period")]
    history_ms: Option<u64>,
    #[serde(default, deserialize_with = "period")]
    expire_after_ms: Option<u64>,
    #[serde(flatten)]
    rules: RuleMembers,
}

/// In a merge patch, `null` turns a setting off, whereas an absent member keeps it.
fn period<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    Ok(Some(Option::<u64>::deserialize(deserializer)?.unwrap_or(0)))
}

fn view(info: ContainerInfo, has_counts: bool) -> Value {
    let options = info.options.unwrap_or_default();
    let settings = info.settings.unwrap_or_default();
    let restore = info.unfinished_restore.map(|it| json!({ "backup": it.backup, "backupTime": it.backup_time }));
    let placement = info.placement.unwrap_or_default();
    let mut view = without_nulls(json!({
        "name": info.name,
        "id": info.id.to_string(),
        "shardKeyPath": non_empty(&options.shard_key_path),
        "preserveWhitespace": options.preserve_whitespace.unwrap_or(true),
        "indexes": options.indexes,
        "compact": placement.compact.then_some(true),
        "placementGroup": non_empty(&placement.group),
        "colocated": Some(info.colocated).filter(|names| !names.is_empty()),
        "labels": Some(info.labels).filter(|labels| !labels.is_empty()),
        "historyMs": settings.history_ms,
        "expireAfterMs": settings.expire_after_ms,
        "createdMs": info.created_ms,
        "documents": has_counts.then_some(info.documents),
        "bytes": has_counts.then_some(info.bytes),
        "unfinishedRestore": restore,
    }));
    info.rules.unwrap_or_default().add_to(&mut view);
    view
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let with_counts = context.parameters.flag("counts")?;
    let listed = context.services.list_containers(ListContainersRequest { with_counts }).await?;
    let containers: Value = listed.into_inner().containers.into_iter().map(|info| view(info, with_counts)).collect();
    Ok(json::ok(&json!({ "containers": containers })))
}

pub(crate) async fn get(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let with_statistics = context.parameters.flag("statistics")?;
    let request = GetContainerRequest { name: context.container(), with_statistics, per_shard: false };
    let found = context.services.get_container(request).await?.into_inner();
    let mut container = view(found.container.unwrap_or_default(), true);
    if let Some(statistics) = found.statistics {
        container["statistics"] = json!({
            "documents": statistics.documents,
            "bytes": statistics.bytes,
            "nodes": statistics.nodes,
            "storageBytes": statistics.storage_bytes,
            "indexBytes": statistics.index_bytes,
            "averageDocumentBytes": statistics.average_document_bytes,
            "modifiedMs": statistics.modified_ms,
        });
    }
    Ok(json::ok(&container))
}

pub(crate) async fn create(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let options: Options = context.read_options(&mut body).await?;
    let change = options.rules.into_change(&[
        "shardKeyPath",
        "preserveWhitespace",
        "indexes",
        "compact",
        "colocateWith",
        "placementGroup",
    ])?;
    for (member, name) in [("colocateWith", &options.colocate_with), ("placementGroup", &options.placement_group)] {
        if name.as_deref() == Some("") {
            return Err(Problem::invalid(format!(
                "{member} is empty; give the name of a container, or omit the member"
            )));
        }
    }
    let placement = ContainerPlacement {
        compact: options.compact.unwrap_or(false),
        colocate_with: options.colocate_with.unwrap_or_default(),
        group: options.placement_group.unwrap_or_default(),
    };
    let placement = Some(placement).filter(|placement| *placement != ContainerPlacement::default());
    let options = ContainerOptions {
        shard_key_path: options.shard_key_path.unwrap_or_default(),
        preserve_whitespace: options.preserve_whitespace,
        indexes: options.indexes.unwrap_or_default(),
    };
    let if_not_exists = !only_creates(&context)?;
    let outcome = if change.is_some() {
        let request =
            SetRulesRequest { change, create: Some(options), if_not_exists, placement, ..SetRulesRequest::default() };
        rules::set(&context, request).await.map(|set| (set.container, set.created))
    } else {
        let mut request = CreateContainerRequest {
            name: context.container(),
            options: Some(options),
            if_not_exists,
            call_id: None,
            placement,
        };
        request.call_id = call_id(&context, &request).await?;
        let response = context.services.create_container(request).await.map_err(Problem::from);
        response.map(tonic::Response::into_inner).map(|made| (made.container, made.created))
    };
    let (container, created) = if if_not_exists { outcome } else { outcome.map_err(exists_as_precondition) }?;
    let container = view(container.unwrap_or_default(), false);
    if !created {
        return Ok(json::ok(&container));
    }
    Ok(with_header(json::respond(StatusCode::CREATED, &container), header::LOCATION, context.uri.path()))
}

pub(crate) async fn update(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let kind = ContentType::of(&context.headers);
    kind.require(&context.method, &[MERGE_PATCH, JSON])?;
    let Settings { add_labels, history_ms, expire_after_ms, rules } =
        json::parse(&body.read_text(&kind).await?, "the request body")?;
    let confirm = context.parameters.flag("confirm")?;
    let settings = Some(ContainerSettings { history_ms, expire_after_ms });
    if let change @ Some(_) = rules.into_change(&["addLabels", "historyMs", "expireAfterMs"])? {
        // The two calls are not atomic, so the second must not fail for its input.
        [history_ms, expire_after_ms]
            .into_iter()
            .flatten()
            .try_for_each(|ms| check_period(ms).map(drop))
            .map_err(Problem::invalid)?;
        add_labels
            .iter()
            .try_for_each(|label| Label::parse(label).map(drop))
            .map_err(|error| Problem::invalid(error.to_string()))?;
        let has_periods = history_ms.or(expire_after_ms).is_some();
        if has_periods && !confirm {
            let check = UpdateContainerRequest { name: context.container(), check: settings, ..Default::default() };
            context.services.update_container(check).await?;
        }
        let set = rules::set(&context, SetRulesRequest { change, ..SetRulesRequest::default() }).await?;
        if !has_periods && add_labels.is_empty() {
            return Ok(json::ok(&view(set.container.unwrap_or_default(), false)));
        }
    }
    let settings = settings.filter(|_| add_labels.is_empty() || history_ms.or(expire_after_ms).is_some());
    let mut request =
        UpdateContainerRequest { name: context.container(), settings, confirm, add_labels, ..Default::default() };
    request.call_id = call_id(&context, &request).await?;
    let outcome = context.services.update_container(request).await?.into_inner();
    Ok(json::ok(&view(outcome.container.unwrap_or_default(), false)))
}

pub(crate) async fn rename(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let Rename { new_name } = context.read_options::<Rename>(&mut body).await?;
    let mut request = RenameContainerRequest { name: context.container(), new_name, call_id: None };
    request.call_id = call_id(&context, &request).await?;
    let outcome = context.services.rename_container(request).await?.into_inner();
    Ok(json::ok(&view(outcome.container.unwrap_or_default(), false)))
}

pub(super) async fn delete_named(context: &Context) -> Result<Value, Problem> {
    let if_exists = context.parameters.flag("ifExists")?;
    let mut request = DeleteContainerRequest { name: context.container(), if_exists, call_id: None };
    request.call_id = call_id(context, &request).await?;
    let outcome = context.services.delete_container(request).await?.into_inner();
    Ok(json!({ "deleted": outcome.deleted }))
}
