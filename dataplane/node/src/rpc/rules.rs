//! `RuleService`: the schemas and default namespaces of containers.

use super::containers::{call_id, container_to_wire, create_with_indexes, rules_to_wire};
use super::context::for_caller;
use super::wire::invalid;
use crate::error::status;
use crate::metrics::counters::{Method, NodeCounters};
use phoenixmldb_coordinator::{Coordinator, DocumentReport, RulesChange};
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::v1::rule_service_server::RuleService;
use phoenixmldb_proto::v1::{
    self, CreateContainerRequest, GetRulesRequest, GetRulesResponse, SetRulesRequest, SetRulesResponse,
    ValidateDocumentsRequest, ValidateDocumentsResponse, ValidationMode, ValidationReport,
};
use phoenixmldb_proto::{PublicError, violations};
use phoenixmldb_protocol::uris::without_scheme;
use phoenixmldb_types::{Code, MapContainer};
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Response, Status};

pub(crate) struct RuleRpc {
    pub(crate) coordinator: Coordinator,
    pub(crate) counters: Arc<NodeCounters>,
}

fn change_from_wire(wire: v1::RulesChange) -> Result<RulesChange, Status> {
    let rules = wire.rules.unwrap_or_default();
    ValidationMode::try_from(rules.validation_mode)
        .map_err(|_| invalid("validation_mode", "must be strict or warn"))?;
    Ok(RulesChange {
        mode: rules.mode(),
        xml_schema: rules.xml_schema,
        json_schema: rules.json_schema,
        schematron: rules.schematron,
        phase: rules.schematron_phase,
        ignored_checks: rules.ignored_checks.map(|checks| checks.names),
        namespaces: rules.namespaces,
        schemas: wire.schemas,
        sources: wire.sources,
        clears_schemas: wire.clear_schemas,
        clears_namespaces: wire.clear_namespaces,
    })
}

/// The second value is true if the container was created.
async fn apply(
    coordinator: &Coordinator,
    request: SetRulesRequest,
    limit: Duration,
) -> Result<(MapContainer, bool), Status> {
    let SetRulesRequest { container: name, change, call_id: id_bytes, create, if_not_exists, placement } = request;
    let (change, id) = (change_from_wire(change.unwrap_or_default())?, call_id(id_bytes.as_deref())?);
    if create.is_none() {
        let container = coordinator.confirmed_container(&name).await.map_err(status)?;
        let rules = coordinator.compile_rules(&name, Some(&container), change, limit).await.map_err(status)?;
        return Ok((coordinator.set_rules(&container, rules, id, limit).await.map_err(status)?, false));
    }
    let rules = coordinator.compile_rules(&name, None, change, limit).await.map_err(status)?;
    // The control plane records one outcome per id, and this call has two.
    let call_id = id_bytes.map(|bytes| bytes.iter().map(|byte| !byte).collect());
    let creation = CreateContainerRequest { name: name.clone(), options: create, if_not_exists, call_id, placement };
    let (_, created) = create_with_indexes(coordinator, creation, rules.namespaces(), limit).await?;
    // The answer to a retry describes the container as it was created.
    let container = coordinator.confirmed_container(&name).await.map_err(status)?;
    if rules.are_those_of(&container) {
        // The call that set them may have failed before it reached all shards.
        if container.rules.schemas.is_some() {
            coordinator.fence_shards(&container, limit).await.map_err(status)?;
        }
        return Ok((container, created));
    }
    // An empty container without rules may be the first half of a concurrent or interrupted call like this one.
    let is_new = container.rules.schemas.is_none()
        && container.rules.namespaces.is_empty()
        && (created || matches!(coordinator.container(&name, limit).await.map_err(status)?, (_, (0, _))));
    if !is_new {
        let message = format!("container {name:?} already exists with other schemas or namespaces");
        let help = format!("change them with: phoenixmldb-cluster container set {name}");
        return Err(PublicError::new(Code::ContainerExists, message).help(help).into());
    }
    Ok((coordinator.set_rules(&container, rules.following(&container), id, limit).await.map_err(status)?, created))
}

/// The calls. The methods of the trait below count them.
impl RuleRpc {
    async fn set(&self, request: Request<SetRulesRequest>) -> Result<Response<SetRulesResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let (container, created) = apply(&coordinator, request.into_inner(), limit).await?;
        let container = Some(container_to_wire(coordinator.visible_map().ok().as_deref(), &container, (0, 0)));
        Ok(Response::new(SetRulesResponse { container, created }))
    }

    async fn get(&self, request: Request<GetRulesRequest>) -> Result<Response<GetRulesResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let (container, sources) =
            coordinator.frozen_schemas(&request.get_ref().container, limit).await.map_err(status)?;
        let sources = sources.into_iter().map(|(uri, text)| (without_scheme(&uri).to_owned(), text)).collect();
        Ok(Response::new(GetRulesResponse { rules: rules_to_wire(&container), sources }))
    }

    async fn validate(
        &self,
        request: Request<ValidateDocumentsRequest>,
    ) -> Result<Response<ValidateDocumentsResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let ValidateDocumentsRequest { container, prefix, after } = request.into_inner();
        let page = coordinator.validate_documents(&container, &prefix, &after, limit).await.map_err(status)?;
        let report = |report: DocumentReport| ValidationReport {
            name: report.name.to_string(),
            violations: violations::to_wire(report.violations),
            truncated: report.is_truncated,
            warnings: violations::to_wire(report.warnings),
        };
        Ok(Response::new(ValidateDocumentsResponse {
            checked: page.checked,
            reports: page.reports.into_iter().map(report).collect(),
            next_after: page.next_after.map(|name| name.to_string()).unwrap_or_default(),
        }))
    }
}

#[phoenixmldb_types::boxed]
impl RuleService for RuleRpc {
    async fn set_rules(&self, request: Request<SetRulesRequest>) -> Result<Response<SetRulesResponse>, Status> {
        self.counters.observe(Method::Container, self.set(request)).await
    }

    async fn get_rules(&self, request: Request<GetRulesRequest>) -> Result<Response<GetRulesResponse>, Status> {
        self.counters.observe(Method::Container, self.get(request)).await
    }

    async fn validate_documents(
        &self,
        request: Request<ValidateDocumentsRequest>,
    ) -> Result<Response<ValidateDocumentsResponse>, Status> {
        self.counters.observe(Method::Container, self.validate(request)).await
    }
}
