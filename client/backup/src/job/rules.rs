//! Carries the schemas and default namespaces of a container through exports and backups.

use crate::job::{JobError, Observer};
use crate::manifest::SavedRules;
use phoenixmldb_client::v1::{ContainerInfo, ContainerRules, IgnoredChecks, RulesChange, ValidationMode};
use phoenixmldb_client::{Client, Code};

/// The rules as a listing of containers has them, without the texts of the schemas.
pub fn without_sources(rules: Option<ContainerRules>) -> SavedRules {
    let rules = rules.unwrap_or_default();
    SavedRules {
        validation_mode: rules.mode(),
        xml_schema: rules.xml_schema,
        json_schema: rules.json_schema,
        schematron: rules.schematron,
        schematron_phase: rules.schematron_phase,
        ignored_checks: rules.ignored_checks.unwrap_or_default().names,
        schema_digest: Some(rules.schema_digest).filter(|digest| !digest.is_empty()),
        namespaces: rules.namespaces,
        schema_sources: Default::default(),
    }
}

/// The rules with the frozen texts, and why the schemas are missing if they are. Lost schemas must not keep the documents from being
/// saved. With `is_rescue`, neither must unreachable ones.
pub(crate) async fn read(
    client: &Client,
    container: &ContainerInfo,
    is_rescue: bool,
) -> Result<(SavedRules, Option<String>), JobError> {
    let listed = without_sources(container.rules.clone());
    if listed.schema_digest.is_none() {
        return Ok((listed, None));
    }
    match client.get_rules(&container.name).await {
        Ok(found) => Ok((SavedRules { schema_sources: found.sources, ..without_sources(found.rules) }, None)),
        Err(error) if is_rescue || matches!(error.code(), Some(Code::Refused | Code::ContainerNotFound)) => {
            let why = format!("the schemas of {} are left out: {error}", container.name);
            Ok((SavedRules { namespaces: listed.namespaces, ..SavedRules::default() }, Some(why)))
        }
        Err(error) => Err(error.into()),
    }
}

/// The rules for an export, which warns of schemas that it lacks.
#[phoenixmldb_types::boxed]
pub async fn saved(
    observer: &dyn Observer,
    client: &Client,
    container: &ContainerInfo,
    is_rescue: bool,
) -> Result<SavedRules, JobError> {
    let (rules, missing) = read(client, container, is_rescue).await?;
    missing.iter().for_each(|why| observer.warn(&format!("warning: {why}")));
    Ok(rules)
}

/// The change that gives a new container these rules.
pub fn change_of(saved: SavedRules) -> RulesChange {
    let rules = ContainerRules {
        xml_schema: saved.xml_schema,
        json_schema: saved.json_schema,
        schematron: saved.schematron,
        schematron_phase: saved.schematron_phase,
        ignored_checks: IgnoredChecks::unless_empty(saved.ignored_checks),
        validation_mode: ValidationMode::from(saved.validation_mode).into(),
        schema_digest: saved.schema_digest.unwrap_or_default(),
        namespaces: saved.namespaces,
    };
    let rules = Some(rules).filter(|rules| *rules != ContainerRules::default());
    RulesChange { rules, sources: saved.schema_sources, ..RulesChange::default() }
}

/// Returns why the rules are missing, if they are. A schema that the cluster does not accept must not keep the documents
/// from being restored.
pub(crate) async fn restore(client: &Client, name: &str, saved: &SavedRules) -> Result<Option<String>, JobError> {
    if *saved == SavedRules::default() {
        return Ok(None);
    }
    match client.set_rules(name, change_of(saved.clone())).await {
        Ok(_) => Ok(None),
        Err(error) if matches!(error.code(), Some(Code::InvalidArgument | Code::Refused)) => Ok(Some(format!(
            "the schemas and namespaces of {name} were not applied: {error}; set them with: phoenixmldb-cluster container set {name}"
        ))),
        Err(error) => Err(error.into()),
    }
}
