//! The schemas and default namespaces of a container: as members of its settings, `…/schemas` and `…/validation`.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json::{self, without_nulls};
use crate::views::non_empty;
use crate::write_id::call_id;
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    self, ContainerRules, GetRulesRequest, RulesChange, SetRulesRequest, SetRulesResponse, ValidateDocumentsRequest,
    ValidationReport,
};
use phoenixmldb_types::ValidationMode;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const MEMBERS: [&str; 8] = [
    "xmlSchema",
    "jsonSchema",
    "schematron",
    "schematronPhase",
    "ignoredChecks",
    "validationMode",
    "schemaSources",
    "namespaces",
];

/// A member of a merge patch: absent to keep a value, or `null` to remove it.
type Patched<T> = Option<Option<T>>;

fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Patched<T>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct RuleMembers {
    #[serde(deserialize_with = "present")]
    xml_schema: Patched<String>,
    #[serde(deserialize_with = "present")]
    json_schema: Patched<String>,
    #[serde(deserialize_with = "present")]
    schematron: Patched<String>,
    #[serde(deserialize_with = "present")]
    schematron_phase: Patched<String>,
    #[serde(deserialize_with = "present")]
    ignored_checks: Patched<Vec<String>>,
    validation_mode: Option<ValidationMode>,
    schema_sources: Option<BTreeMap<String, String>>,
    #[serde(deserialize_with = "present")]
    namespaces: Patched<BTreeMap<String, Option<String>>>,
    /// With a flattened struct, serde would not name the members that it expects.
    #[serde(flatten)]
    unknown: BTreeMap<String, IgnoredAny>,
}

impl RuleMembers {
    /// `None` if the request has none of these members. `others` are those of the enclosing struct.
    pub(super) fn into_change(self, others: &[&str]) -> Result<Option<RulesChange>, Problem> {
        if let Some(unknown) = self.unknown.keys().next() {
            return Err(json::unknown_member("the request body", unknown, &[others, &MEMBERS].concat()));
        }
        let clear_namespaces = self.namespaces == Some(None);
        let namespaces = self.namespaces.flatten().into_iter().flatten();
        let rules = ContainerRules {
            xml_schema: self.xml_schema.map(Option::unwrap_or_default),
            json_schema: self.json_schema.map(Option::unwrap_or_default),
            schematron: self.schematron.map(Option::unwrap_or_default),
            schematron_phase: self.schematron_phase.map(Option::unwrap_or_default),
            ignored_checks: self.ignored_checks.map(|names| v1::IgnoredChecks { names: names.unwrap_or_default() }),
            validation_mode: v1::ValidationMode::from(self.validation_mode).into(),
            namespaces: namespaces.map(|(prefix, uri)| (prefix, uri.unwrap_or_default())).collect(),
            schema_digest: String::new(),
        };
        let rules = Some(rules).filter(|rules| *rules != ContainerRules::default());
        let sources = self.schema_sources.unwrap_or_default();
        let change = RulesChange { rules, sources, clear_namespaces, ..RulesChange::default() };
        Ok(Some(change).filter(|change| *change != RulesChange::default()))
    }
}

pub(super) async fn set(context: &Context, mut request: SetRulesRequest) -> Result<SetRulesResponse, Problem> {
    request.container = context.container();
    request.call_id = call_id(context, &request).await?;
    Ok(context.services.set_rules(request).await?.into_inner())
}

pub(crate) async fn schemas(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let found = context.services.get_rules(GetRulesRequest { container: context.container() }).await?.into_inner();
    let mut view = json!({});
    // Without the digest, the response is valid as the settings of another container.
    ContainerRules { schema_digest: String::new(), ..found.rules.unwrap_or_default() }.add_to(&mut view);
    view["schemaSources"] = json!(found.sources);
    Ok(json::ok(&view))
}

pub(crate) async fn validate(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let [prefix, after] = ["prefix", "after"].map(|name| context.parameters.string(name).unwrap_or_default());
    let request = ValidateDocumentsRequest { container: context.container(), prefix, after };
    let page = context.services.validate_documents(request).await?.into_inner();
    Ok(json::ok(&without_nulls(json!({
        "checked": page.checked,
        "reports": page.reports.iter().map(ValidationReport::to_json).collect::<Value>(),
        "nextAfter": non_empty(&page.next_after),
    }))))
}
