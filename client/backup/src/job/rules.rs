//! Carries the schemas and default namespaces of a container through exports and backups.

use crate::job::{JobError, Observer, needs_upgrade};
use crate::manifest::SavedRules;
use phoenixmldb_client::v1::{ContainerInfo, ContainerRules, IgnoredChecks, RulesChange, ValidationMode};
use phoenixmldb_client::{Client, ClientError, Code};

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

/// The rules with the frozen texts. Lost schemas must not keep the documents from being saved. With `is_rescue`, neither
/// must unreachable ones.
#[phoenixmldb_types::boxed]
pub async fn saved(
    observer: &dyn Observer,
    client: &Client,
    container: &ContainerInfo,
    is_rescue: bool,
) -> Result<SavedRules, JobError> {
    let listed = without_sources(container.rules.clone());
    if listed.schema_digest.is_none() {
        return Ok(listed);
    }
    match client.get_rules(&container.name).await {
        Ok(found) => Ok(SavedRules { schema_sources: found.sources, ..without_sources(found.rules) }),
        Err(error) if is_rescue || matches!(error.code(), Some(Code::Refused | Code::ContainerNotFound)) => {
            observer.warn(&format!("warning: the schemas of {} are left out: {error}", container.name));
            Ok(SavedRules { namespaces: listed.namespaces, ..SavedRules::default() })
        }
        Err(error) => Err(error.into()),
    }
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

/// Warns that a container was created without its rules.
pub fn tell_not_applied(observer: &dyn Observer, name: &str, error: &ClientError) {
    observer.warn(&format!(
        "warning: the schemas and namespaces of {name} were not applied: {error}; set them with: phoenixmldb-cluster \
         container set {name}"
    ));
}

/// A cluster of another release may be unable to use the rules, which must not make a backup impossible to restore.
pub(crate) async fn restore(
    observer: &dyn Observer,
    client: &Client,
    name: &str,
    saved: &SavedRules,
) -> Result<(), JobError> {
    if *saved == SavedRules::default() {
        return Ok(());
    }
    match client.set_rules(name, change_of(saved.clone())).await {
        Err(error) if needs_upgrade(&error) || error.code() == Some(Code::InvalidArgument) => {
            tell_not_applied(observer, name, &error)
        }
        set => drop(set?),
    }
    Ok(())
}
