//! Changes the rules of a container.
//!
//! ```text
//!  gather and compile ─► store the bundle ─► name it in the cluster map ─► fence every shard ─► delete the old bundle
//! ```
//!
//! The first step changes nothing, so it can precede the creation of the container. If the coordinator fails after the third,
//! the leaders of the shards raise their fences from the map.

use crate::coordinator::Coordinator;
use crate::documents::validation::invalid_schema;
use crate::engine::run_engine;
use crate::limits::FAN_OUT_MAX;
use crate::rules::sources::{Sources, canonical_uri};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_schema::{Bundle, Check, Language, Roots, SchemaError};
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_types::rules::changed_namespaces;
use phoenixmldb_types::xquery_module::{ENDPOINTS_CONTAINER, MODULES_CONTAINER};
use phoenixmldb_types::{
    CallId, Code, ContainerChange, ContainerName, ContainerRules, MapContainer, Namespaces, RulesUpdate, Schemas,
    Timestamp, ValidationMode, boxed,
};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// `None` keeps a value, and an empty string removes it.
#[derive(Clone, Debug, Default)]
pub struct RulesChange {
    pub xml_schema: Option<String>,
    pub json_schema: Option<String>,
    pub schematron: Option<String>,
    pub phase: Option<String>,
    pub ignored_checks: Option<Vec<String>>,
    /// Schemas whose content tells their language.
    pub schemas: Vec<String>,
    /// Texts that take the place of all stored documents.
    pub sources: BTreeMap<String, String>,
    pub mode: Option<ValidationMode>,
    pub namespaces: Namespaces,
    pub clears_schemas: bool,
    pub clears_namespaces: bool,
}

/// Rules that are valid, and not in force yet.
pub struct CompiledRules {
    rules: ContainerRules,
    /// `None` if the container keeps its bundle, or has none any more.
    bundle: Option<Bundle>,
}

impl CompiledRules {
    /// For rules that were compiled before their container was created. Its global indexes have already used some revisions.
    #[must_use]
    pub fn following(mut self, container: &MapContainer) -> Self {
        let changes_schemas = u64::from(self.rules.schemas.is_some());
        self.rules.revision = container.rules.revision + 1;
        self.rules.schema_revision = self.rules.schema_revision.max(container.rules.schema_revision + changes_schemas);
        self
    }

    #[must_use]
    pub const fn namespaces(&self) -> &Namespaces {
        &self.rules.namespaces
    }

    #[must_use]
    pub fn are_those_of(&self, container: &MapContainer) -> bool {
        let effect = |rules: &ContainerRules| rules.schemas.as_ref().map(|it| (it.digest.clone(), it.mode));
        effect(&self.rules) == effect(&container.rules) && self.rules.namespaces == container.rules.namespaces
    }
}

fn invalid(field: &'static str, rule: impl Into<String>) -> CoordinatorError {
    CoordinatorError::Field { field, rule: rule.into() }
}

impl RulesChange {
    fn changes_bundle(&self) -> bool {
        let named = [&self.xml_schema, &self.json_schema, &self.schematron, &self.phase];
        self.clears_schemas
            || self.ignored_checks.is_some()
            || !self.schemas.is_empty()
            || named.iter().any(|value| value.is_some())
    }

    fn recognize_languages(&mut self, sources: &mut Sources) -> Result<(), CoordinatorError> {
        for given in &self.schemas {
            let module = canonical_uri(given)?;
            let bytes = sources.load(&module).map_err(|message| {
                let code = SchemaError::UNAVAILABLE.to_owned();
                CoordinatorError::InvalidSchema { module: module.clone(), line: None, code, message }
            })?;
            let root = match Language::of(&module, &bytes).map_err(invalid_schema)? {
                Language::XmlSchema | Language::RelaxNg | Language::Dtd => &mut self.xml_schema,
                Language::JsonSchema => &mut self.json_schema,
                Language::Schematron => &mut self.schematron,
            };
            if let Some(other) = root.replace(given.clone()).filter(|other| !other.is_empty()) {
                let rule = format!("{other} and {given} are in the same language; name one schema that includes both");
                return Err(invalid("schema", rule));
            }
        }
        Ok(())
    }

    /// The schemas that the change names, as they are now, and the others as they were frozen. `None`: no schema is left.
    fn gather(mut self, frozen: Option<&Bundle>, sources: &mut Sources) -> Result<Option<Bundle>, CoordinatorError> {
        self.recognize_languages(sources)?;
        let mut roots = frozen.map(|bundle| bundle.roots().clone()).unwrap_or_default();
        let mut named = Roots::default();
        let has_new_rules = self.schematron.is_some() && !sources.are_given();
        let checked = |bundle: Bundle| -> Result<Option<Bundle>, SchemaError> {
            if has_new_rules {
                bundle.check_computed_references()?;
            }
            Ok(Some(bundle))
        };
        // A phase belongs to the schema that defines it.
        let phase = self.phase.or(roots.phase.take().filter(|_| self.schematron.is_none()));
        for (given, root, named) in [
            (self.xml_schema, &mut roots.xml_schema, &mut named.xml_schema),
            (self.json_schema, &mut roots.json_schema, &mut named.json_schema),
            (self.schematron, &mut roots.schematron, &mut named.schematron),
        ] {
            if let Some(given) = given {
                *named = (!given.is_empty()).then(|| canonical_uri(&given)).transpose()?;
                root.clone_from(named);
            }
        }
        roots.phase = phase.filter(|phase| !phase.is_empty());
        if roots.phase.is_some() && roots.schematron.is_none() {
            return Err(invalid(
                "schematron_phase",
                "the container has no Schematron schema; set one, or omit the phase",
            ));
        }
        let ignored = self.ignored_checks.as_ref().map(|names| Check::named(names.iter().map(String::as_str)));
        let ignored = ignored.transpose().map_err(|rule| invalid("ignored_checks", rule))?;
        let kept = std::mem::take(&mut roots.ignored);
        if roots == Roots::default() {
            let is_futile = ignored.is_some_and(|checks| !checks.is_empty());
            let rule = "the container has no schema; set one, or ignore no checks";
            return if is_futile { Err(invalid("ignored_checks", rule)) } else { Ok(None) };
        }
        roots.ignored = ignored.unwrap_or(kept);
        let Some(frozen) = frozen else {
            return Bundle::gather(roots, &mut |uri| sources.load(uri)).and_then(checked).map_err(invalid_schema);
        };
        let named = (named != Roots::default()).then(|| Roots { ignored: roots.ignored.clone(), ..named });
        let fresh = named.map(|named| Bundle::gather(named, &mut |uri| sources.load(uri)));
        let fresh = fresh.transpose().map_err(invalid_schema)?;
        let mut load = |uri: &str| {
            let text = fresh.iter().chain([frozen]).find_map(|bundle| bundle.sources().get(uri));
            text.map(|text| text.clone().into_bytes()).ok_or_else(|| "it is not among the frozen schemas".to_owned())
        };
        Bundle::gather(roots, &mut load).and_then(checked).map_err(invalid_schema)
    }
}

impl Coordinator {
    /// The container from the newest cluster map.
    #[boxed]
    pub async fn confirmed_container(&self, name: &str) -> Result<MapContainer, CoordinatorError> {
        let name = ContainerName::parse(name)?;
        self.check_container(&name)?;
        self.confirm_map(&name).await?;
        self.seeing_restores().find_container(&name).await
    }

    /// A container, and the texts of its frozen schemas by URI.
    #[boxed]
    pub async fn frozen_schemas(
        &self,
        name: &str,
        limit: Duration,
    ) -> Result<(MapContainer, BTreeMap<String, String>), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let read = |container: MapContainer| async move {
            let sources = match &container.rules.schemas {
                Some(schemas) => self.load_bundle(&container, schemas, deadline).await?.sources().clone(),
                None => BTreeMap::new(),
            };
            Ok((container, sources))
        };
        self.with_container(&ContainerName::parse(name)?, read).await
    }

    /// The rules of the container `name` after a change. `existing` is `None` if it is about to be created.
    #[boxed]
    pub async fn compile_rules(
        &self,
        name: &str,
        existing: Option<&MapContainer>,
        mut change: RulesChange,
        limit: Duration,
    ) -> Result<CompiledRules, CoordinatorError> {
        let deadline = Instant::now() + limit;
        self.call().caller.check_container_right(ContainerName::parse(name)?.as_str(), self.call().needed)?;
        if [MODULES_CONTAINER, ENDPOINTS_CONTAINER].contains(&name) {
            return Err(invalid(
                "container",
                format!("{name} is a system container; set rules on a container of data"),
            ));
        }
        let mut rules = existing.map(|container| (*container.rules).clone()).unwrap_or_default();
        rules.revision += 1;
        if change.clears_namespaces {
            rules.namespaces.clear();
        }
        rules.namespaces =
            changed_namespaces(&rules.namespaces, &change.namespaces).map_err(|rule| invalid("namespaces", rule))?;
        if !change.sources.is_empty() && !change.changes_bundle() {
            return Err(invalid("sources", "no schema is named; name the main document among them, or omit them"));
        }
        let (mode, mut bundle) = (change.mode, None);
        if !change.changes_bundle() && mode.is_none() {
            return Ok(CompiledRules { rules, bundle });
        }
        let now = self.now(limit).await?;
        // A counter could fall behind the fences of the shards when the control plane is recovered from an older map.
        rules.schema_revision = now.0.max(rules.schema_revision + 1);
        if change.changes_bundle() {
            let kept = rules.schemas.take().filter(|_| !change.clears_schemas);
            let frozen = match existing.zip(kept.as_ref()) {
                Some((container, schemas)) => Some(self.load_bundle(container, schemas, deadline).await?),
                None => None,
            };
            let sources = Sources::new(self, std::mem::take(&mut change.sources), now, deadline);
            bundle = self.compile_bundle(change, frozen, sources).await?;
            rules.schemas = bundle.as_ref().map(|bundle| {
                let Roots { xml_schema, json_schema, schematron, phase, ignored } = bundle.roots().clone();
                let ignored_checks = ignored.iter().map(|check| check.name().to_owned()).collect();
                let mode = kept.map(|schemas| schemas.mode).unwrap_or_default();
                Schemas {
                    xml_schema,
                    json_schema,
                    schematron,
                    phase,
                    ignored_checks,
                    mode,
                    digest: bundle.digest(),
                    stored_as: now,
                }
            });
        }
        if let Some(mode) = mode {
            let missing = || invalid("validation_mode", "the container has no schema; set one, or omit the mode");
            rules.schemas.as_mut().ok_or_else(missing)?.mode = mode;
        }
        Ok(CompiledRules { rules, bundle })
    }

    async fn compile_bundle(
        &self,
        change: RulesChange,
        frozen: Option<Bundle>,
        mut sources: Sources,
    ) -> Result<Option<Bundle>, CoordinatorError> {
        let slot = self.admit("container set", sources.time_left()).await?;
        let this = self.clone();
        run_engine(move || {
            let _slot = slot;
            let gathered = change.gather(frozen.as_ref(), &mut sources);
            let bundle = sources.failure.map_or(gathered, Err)?;
            if let Some(bundle) = &bundle {
                this.validators().compile(bundle).map_err(invalid_schema)?;
            }
            Ok(bundle)
        })
        .await?
    }

    /// When this returns, no write commits that was validated against earlier schemas. Attempts with the same `call_id`
    /// change the rules once.
    #[boxed]
    pub async fn set_rules(
        &self,
        before: &MapContainer,
        compiled: CompiledRules,
        call_id: Option<CallId>,
        limit: Duration,
    ) -> Result<MapContainer, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let stored_as = |rules: &ContainerRules| rules.schemas.as_ref().map(|schemas| schemas.stored_as);
        let CompiledRules { rules, bundle } = compiled;
        let added = stored_as(&rules).zip(bundle);
        if let Some((stored_as, bundle)) = &added {
            self.store_bundle(before, *stored_as, bundle, deadline).await?;
        }
        let update = RulesUpdate { container: before.id, rules };
        let change = ContainerChange::Rules(update.clone().into());
        let set =
            tokio::time::timeout_at(deadline, self.control().change_container(&before.name, change, call_id)).await;
        let (after, is_applied) = set.map_err(|_| CoordinatorError::Deadline { limit })??;
        if is_applied && update.rules.schema_revision != before.rules.schema_revision {
            self.fence_shards(&after, limit).await?;
        }
        // The rules differ if a concurrent change or an earlier attempt came first.
        let unused = match *after.rules == update.rules && after.id == before.id {
            true => stored_as(&before.rules).filter(|old| Some(*old) != stored_as(&after.rules)),
            false => added.map(|(stored_as, _)| stored_as),
        };
        if let Some(unused) = unused {
            self.discard_bundle(before, unused, deadline).await;
        }
        if !is_applied {
            return Err(CoordinatorError::Overloaded {
                what: format!("the rules of {} were changed concurrently", before.name),
            });
        }
        Ok(after)
    }

    /// Makes every shard of this container reject puts that were not validated against its schemas.
    #[boxed]
    pub async fn fence_shards(&self, container: &MapContainer, limit: Duration) -> Result<(), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let (container, revision) = (container.id, container.rules.schema_revision);
        let fence = |shard, drain_below| async move {
            let command = ShardCommand::FenceSchemas { container, revision, drain_below };
            while let Outcome::Refused(Refusal::Locked { holder, .. }) =
                self.send_idempotent(shard, &command, deadline).await?
            {
                self.finish_transaction(shard, holder, deadline).await?;
            }
            Ok(())
        };
        let fenced = async {
            self.ask_shards_of(container, FAN_OUT_MAX, |shard| fence(shard, Timestamp::ZERO)).await?;
            // A transaction that prepared before the fences could still commit. It began before this timestamp.
            let now = self.now(limit).await?;
            self.ask_shards_of(container, FAN_OUT_MAX, |shard| fence(shard, now)).await
        };
        fenced.await.map(drop).map_err(|error| CoordinatorError::Control {
            code: Code::ShardUnavailable,
            message: format!("the change is stored, but not every shard enforces it yet: {error}"),
            help: "repeat the request to confirm them; see: phoenixmldb-cluster status".to_owned(),
        })
    }
}
