//! Makes the cluster match the folder of an application.
//!
//! Static files, containers and indexes are added first, because nothing refers to them yet. One transaction then writes
//! the code and the application's record, on the condition that nobody has changed them since they were checked.

use super::Author;
use super::approver::Approver;
use super::change::{Change, Edits};
use super::containers::{ContainerPlan, change};
use super::folder::{DATA_FOLDER, Folder, fault_in_file};
use super::obstacles::obstacles;
use super::schemas::Schemas;
use crate::auto_commit;
use crate::endpoints::application::{Application, STATIC_CONTAINER, static_document};
use crate::endpoints::catalog::{TABLE_AGE_MAX, compiling};
use crate::endpoints::definition::{Origin, Parameter};
use crate::endpoints::source::{Source, SourceId, list_all};
use crate::endpoints::table::Table;
use crate::endpoints::views::{self, served_at};
use crate::limits::{
    APPLICATION_FILES_MAX, DEPLOY_ATTEMPTS_MAX, SOURCE_READS_MAX, UNUSED_FILE_AGE_MS_MIN, UNUSED_FILE_DELETES_MAX,
};
use crate::services::Services;
use crate::sessions::{self, SESSIONS_CONTAINER};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_access::{Caller, Permission, Permissions};
use phoenixmldb_proto::local::{Script, Step};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ApplicationFile, DeleteDocumentRequest, DeployResponse, DeploymentChange, Isolation, ListDocumentsRequest,
    ListDocumentsResponse, Obstacle, PutDocumentRequest, TransactionDeleteRequest, TransactionPutRequest,
};
use phoenixmldb_types::xquery_module::{ENDPOINTS_CONTAINER, MODULES_CONTAINER};
use phoenixmldb_types::{Access, Code, MediaType, Timestamp};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

/// A checked change of an application's code and record.
struct CodePlan {
    change: Change,
    /// As it is deployed now; empty if it is not.
    deployed: Application,
    /// For the application's stylesheets.
    approver: Approver,
    /// For its modules, which any endpoint can load.
    module_approver: Approver,
    /// What it has stored lacks the approval of one of its roles, and so is stored again.
    needs_approval: bool,
    changes: Vec<DeploymentChange>,
    warnings: Vec<String>,
}

fn record_of(folder: &Folder) -> Application {
    let names = |kind: &str| folder.code.keys().filter(|id| id.kind() == kind).map(|id| id.name().to_owned()).collect();
    let indexes = folder.containers.iter().map(|(name, container)| {
        (name.clone(), container.indexes.iter().map(|index| index.name().to_owned()).collect())
    });
    let documents = folder.containers.iter().filter(|(_, container)| container.sync).map(|(name, container)| {
        (name.clone(), container.documents.iter().map(|(name, file)| (name.clone(), file.sha256.clone())).collect())
    });
    Application {
        settings: folder.settings.clone(),
        modules: names("module"),
        endpoints: names("endpoint"),
        files: folder.static_files.iter().map(|(path, file)| (path.clone(), file.sha256.clone())).collect(),
        indexes: indexes.collect(),
        documents: documents.collect(),
        resources: folder.resources.iter().map(|file| (file.path.clone(), file.sha256.clone())).collect(),
        schemas: folder
            .containers
            .keys()
            .filter_map(|name| Some((name.clone(), Schemas::of(folder, name).digest()?)))
            .collect(),
    }
}

fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string_pretty(value).expect("a record has only strings as keys") + "\n"
}

fn difference(kind: &str, name: &str, before: Option<&str>, after: Option<&str>) -> Option<DeploymentChange> {
    let action = match (before, after) {
        _ if before == after => return None,
        (None, _) => "add",
        (_, None) => "remove",
        _ => "change",
    };
    let text = |text: Option<&str>| text.filter(|_| !["static", "file"].contains(&kind)).unwrap_or_default().to_owned();
    Some(DeploymentChange { before: text(before), after: text(after), ..change(kind, name, action) })
}

fn file_changes(kind: &str, old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> Vec<DeploymentChange> {
    let changes = old.keys().chain(new.keys()).collect::<BTreeSet<_>>().into_iter().filter_map(|path| {
        let [before, after] = [old, new].map(|files| files.get(path).map(String::as_str));
        difference(kind, path, before, after)
    });
    changes.collect()
}

/// The sources to write and to delete. Applications may share a library module as long as they agree on its text.
fn edits_of(table: &Table, name: &str, folder: Option<&Folder>) -> Result<Edits, Problem> {
    let other_owner = |id: &SourceId| {
        let mut others = table.applications.iter().filter(|(other, _)| *other != name);
        others.find(|(_, other)| other.sources().any(|owned| owned == *id)).map(|(other, _)| other)
    };
    let mut edits = Edits::new();
    for (id, file) in folder.iter().flat_map(|folder| &folder.code) {
        let is_stored = table.sources.get(id).is_some_and(|stored| stored.digest == file.source.digest);
        let is_shared = is_stored && !table.endpoints.iter().any(|endpoint| endpoint.source == *id);
        if let Some(other) = other_owner(id).filter(|_| !is_shared) {
            let (path, kind) = (file.path.escape_debug(), id.kind());
            let message = format!("{path}: the {kind} {} belongs to the application {other}", id.name());
            return Err(Problem::new(Code::Refused, message).help(format!("give the {kind} another name or namespace")));
        }
        edits.extend((!is_stored).then(|| (id.clone(), Some(file.source.clone()))));
    }
    for stale in table.applications.get(name).into_iter().flat_map(Application::sources) {
        let is_kept = folder.is_some_and(|folder| folder.code.contains_key(&stale)) || other_owner(&stale).is_some();
        edits.extend((!is_kept && table.sources.contains_key(&stale)).then_some((stale, None)));
    }
    Ok(edits)
}

impl CodePlan {
    /// Without a folder, the plan removes the application.
    fn new(
        table: Arc<Table>,
        name: &str,
        folder: Option<&Folder>,
        access: &Access,
        caller: &Caller,
    ) -> Result<Self, Problem> {
        let mut edits = edits_of(&table, name, folder)?;
        let old = table.applications.get(name).cloned();
        let new = folder.map(record_of);
        let mut changes = Vec::new();
        for (id, source) in &edits {
            let before = table.sources.get(id).map(|stored| &*stored.text);
            changes.extend(difference(id.kind(), id.name(), before, source.as_ref().map(|source| &*source.text)));
        }
        let [was, is] = [&old, &new].map(|record| record.clone().unwrap_or_default());
        changes.extend(file_changes("static", &was.files, &is.files));
        changes.extend(
            file_changes("file", &was.resources, &is.resources)
                .into_iter()
                .filter(|it| !it.name.starts_with("static/")),
        );
        let [before, after] = [&old, &new].map(|record| record.as_ref().map(|record| to_json(&record.settings)));
        changes.extend(difference("settings", name, before.as_deref(), after.as_deref()));
        let mut own = table.endpoints.iter().filter(|endpoint| endpoint.application.as_deref() == Some(name));
        let lacks_approval = own.any(|endpoint| table.runnable(endpoint, access).is_err());
        if old != new || !edits.is_empty() || lacks_approval {
            edits.insert(
                SourceId::Application(name.to_owned()),
                new.as_ref().map(|record| Source::new(&to_json(record))),
            );
            // The plan of the containers lists changed documents and schemas.
            if changes.is_empty() && was.documents == is.documents && was.schemas == is.schemas {
                changes.push(change("settings", name, "change"));
            }
        }
        let change = Change::new(table, edits);
        let approver = Approver::new(&change.after, Some(name), access, caller);
        let mut plan = Self {
            module_approver: Approver::new(&change.after, None, access, caller),
            needs_approval: folder.is_some() && !approver.has_approved(&change.before, name),
            approver,
            change,
            deployed: old.unwrap_or_default(),
            changes,
            warnings: Vec::new(),
        };
        plan.check(folder)?;
        plan.approve_files(name, folder);
        plan.change.approve(access, caller)?;
        let own = || plan.change.after.endpoints.iter().filter(|it| it.application.as_deref() == Some(name));
        if access.is_open() && own().any(|endpoint| endpoint.call.role.is_some()) {
            plan.warnings
                .push("the cluster has no users, so roles are ignored; deploy again after securing it".to_owned());
        } else if let Some(endpoint) =
            own().find(|it| it.call.is_public && it.call.role.is_none() && access.requires_login)
        {
            plan.warnings
                .push(format!("{} is public but has no role, so it can read nothing for a visitor", endpoint.name));
        }
        let is_login = |it: &Parameter| it.origin == Origin::Header && it.name.eq_ignore_ascii_case("authorization");
        if let Some(endpoint) =
            own().find(|it| it.definition.as_ref().is_ok_and(|it| it.parameters.iter().any(is_login)))
        {
            plan.warnings.push(format!("{} never sees the header Authorization; use dbxml:user()", endpoint.name));
        }
        Ok(plan)
    }

    /// Adds only edits that keep the texts, so the change need not be compiled again.
    fn approve_files(&mut self, name: &str, folder: Option<&Folder>) {
        let Change { before, after, edits } = &mut self.change;
        let record = SourceId::Application(name.to_owned());
        if self.needs_approval {
            let code = folder.into_iter().flat_map(|folder| folder.code.keys());
            for id in code.filter(|id| matches!(id, SourceId::Module(_))).chain([&record]) {
                edits.entry(id.clone()).or_insert_with(|| Some(Source::clone(&after.sources[id])));
            }
            if self.changes.is_empty() {
                self.changes.push(change("settings", name, "change"));
            }
        }
        if let Some(Some(source)) = edits.get_mut(&record) {
            source.file_approvals = self.approver.of_files(before, after, name);
        }
    }

    fn check(&self, folder: Option<&Folder>) -> Result<(), Problem> {
        let code = folder.iter().flat_map(|folder| &folder.code);
        if let Some(fault) = code.into_iter().find_map(|(id, _)| self.change.fault(id)) {
            let file = folder.and_then(|folder| folder.code.get(&fault.source));
            return Err(file.map_or_else(|| fault.to_problem(), |file| fault_in_file(&fault, &file.path)));
        }
        if let Some((endpoint, Err(fault))) = self.change.broken().first().map(|it| (it, &it.definition)) {
            let cause = fault.to_problem().error.message;
            let message = format!("the change would break the endpoint {}: {cause}", endpoint.name);
            return Err(
                Problem::new(Code::Refused, message).help("keep what it imports, or delete that endpoint first")
            );
        }
        self.change.check_fits()
    }

    /// Each write expects the version that was checked.
    fn steps(&self) -> Result<Vec<Step>, Problem> {
        let steps = self.change.edits.iter().map(|(id, source)| {
            let (container, name) = (id.container().to_owned(), id.document());
            let if_version = Some(self.change.before.sources.get(id).map_or(0, |stored| stored.version));
            Ok(match source {
                Some(source) => {
                    let content = source.to_document(id)?;
                    let metadata = match id {
                        SourceId::Module(_) => self.module_approver.metadata(&container, &name, content.as_bytes()),
                        SourceId::Application(_) | SourceId::Endpoint(_) => None,
                    };
                    let content = content.into();
                    let request = TransactionPutRequest { container, name, content, ..Default::default() };
                    Step::Put(TransactionPutRequest { if_version, metadata, ..request })
                }
                None => Step::Delete(TransactionDeleteRequest { container, name, if_version, ..Default::default() }),
            })
        });
        steps.collect()
    }

    fn into_response(self, author: &Author, name: &str, is_dry_run: bool) -> DeployResponse {
        let table = &self.change.after;
        let own = table.endpoints.iter().filter(|endpoint| endpoint.application.as_deref() == Some(name));
        let without_texts = |it: DeploymentChange| if is_dry_run { it } else { change(&it.kind, &it.name, &it.action) };
        DeployResponse {
            application: name.to_owned(),
            path: served_at(&table.applications.get(name).unwrap_or(&self.deployed).settings.path),
            changes: self.changes.into_iter().map(without_texts).collect(),
            endpoints: own.map(|endpoint| views::endpoint(table, endpoint, &author.access)).collect(),
            missing_files: Vec::new(),
            obstacles: Vec::new(),
            warnings: self.warnings,
        }
    }
}

/// Deletes the stored files that neither version uses. Recent ones may belong to a deployment that is still uploading.
fn unused_files(stored: &ListDocumentsResponse, name: &str, versions: [&Application; 2]) -> Vec<Step> {
    let hashes = versions.into_iter().flat_map(|version| version.files.values().chain(version.resources.values()));
    let used: HashSet<String> = hashes.map(|sha256| static_document(name, sha256)).collect();
    let now = Timestamp(stored.read.as_ref().map_or(0, |read| read.read_timestamp));
    let is_old = |version| now.ms_since(Timestamp(version)) > UNUSED_FILE_AGE_MS_MIN;
    let unused = stored.documents.iter().filter(|info| !used.contains(&info.name) && is_old(info.version));
    let deletes = unused.take(UNUSED_FILE_DELETES_MAX).map(|info| {
        let (container, name) = (STATIC_CONTAINER.to_owned(), info.name.clone());
        Step::Delete(TransactionDeleteRequest { container, name, if_exists: true, ..Default::default() })
    });
    deletes.collect()
}

/// The documents of an application in a container that all applications share.
async fn list_owned(services: &Services, container: &str, name: &str) -> Result<ListDocumentsResponse, Problem> {
    let request =
        ListDocumentsRequest { container: container.to_owned(), prefix: format!("{name}/"), ..Default::default() };
    list_all(services, request, 100 * APPLICATION_FILES_MAX).await
}

async fn delete_listed(services: &Services, container: &str, listed: ListDocumentsResponse) -> Result<(), Problem> {
    let deletes = futures::stream::iter(listed.documents).map(|info| async move {
        let container = container.to_owned();
        let request = DeleteDocumentRequest { container, name: info.name, if_exists: true, ..Default::default() };
        services.delete_document(request).await.map(drop)
    });
    Ok(deletes.buffer_unordered(SOURCE_READS_MAX).try_collect().await?)
}

/// Repeats a deployment that another one has overtaken.
async fn retrying<F: Future<Output = Result<DeployResponse, Problem>>>(
    attempt: impl Fn() -> F,
) -> Result<DeployResponse, Problem> {
    for _ in 0..DEPLOY_ATTEMPTS_MAX {
        match Box::pin(attempt()).await {
            Err(problem) if matches!(problem.error.code, Code::VersionConflict | Code::DocumentNotFound) => {}
            outcome => return outcome,
        }
    }
    Err(Problem::new(Code::Refused, "other deployments keep changing the same code")
        .help("wait for them, and deploy again"))
}

impl Author {
    pub(crate) fn require_deploy(&self) -> Result<(), Problem> {
        let needed = Permissions::of(&[Permission::Get, Permission::Put, Permission::Delete]);
        [MODULES_CONTAINER, ENDPOINTS_CONTAINER, STATIC_CONTAINER]
            .into_iter()
            .try_for_each(|it| self.require(it, needed))
    }

    async fn plan(&self, name: &str, folder: Option<&Arc<Folder>>) -> Result<CodePlan, Problem> {
        let table = self.catalog.current().await?;
        if folder.is_none() && !table.applications.contains_key(name) {
            return Err(SourceId::Application(name.to_owned()).not_found());
        }
        let (name, folder) = (name.to_owned(), folder.cloned());
        let (access, caller) = (self.access.clone(), self.caller.clone());
        compiling(move || CodePlan::new(table, &name, folder.as_deref(), &access, &caller)).await?
    }

    /// Stores the static files that have come with their content, and returns the paths of the other missing ones.
    async fn upload(&self, folder: &Folder, stored: &ListDocumentsResponse) -> Result<Vec<String>, Problem> {
        let mut present: HashSet<String> = stored.documents.iter().map(|info| info.name.clone()).collect();
        let mut puts = Vec::new();
        for file in folder.stored_files() {
            let name = static_document(&folder.name, &file.sha256);
            if let Some(content) = file.content.clone().filter(|_| present.insert(name.clone())) {
                let (container, media_type) = (STATIC_CONTAINER.to_owned(), MediaType::UNKNOWN.to_owned());
                puts.push(PutDocumentRequest { container, name, content, media_type, ..Default::default() });
            }
        }
        let puts = futures::stream::iter(puts).map(|request| async move {
            let put = || async { Ok(self.services.put_document(request.clone()).await?) };
            self.creating(STATIC_CONTAINER, put).await.map(drop)
        });
        puts.buffer_unordered(SOURCE_READS_MAX).try_collect::<()>().await?;
        let missing = folder.stored_files().filter(|it| !present.contains(&static_document(&folder.name, &it.sha256)));
        Ok(missing.map(|file| file.path.clone()).collect())
    }

    /// `files` has the path of the file behind each of the first steps, for errors.
    async fn commit(&self, plan: &CodePlan, steps: Vec<Step>, files: &[&str]) -> Result<(), Problem> {
        if steps.is_empty() {
            return Ok(());
        }
        let written = plan.change.edits.iter().filter(|(_, source)| source.is_some());
        for container in written.map(|(id, _)| id.container()).collect::<BTreeSet<_>>() {
            let request =
                phoenixmldb_proto::v1::ListIndexesRequest { container: container.to_owned(), ..Default::default() };
            let exists = || async { Ok(self.services.list_indexes(request.clone()).await?) };
            self.creating(container, exists).await?;
        }
        let script = Script::batch(steps, Isolation::Snapshot);
        auto_commit::run_with(&self.services, script).await.map_err(|mut problem| {
            let step = problem.error.metadata.remove("operation").and_then(|index| index.parse::<usize>().ok());
            match step.and_then(|index| files.get(index)) {
                Some(path) => problem.with("file", path),
                None => problem,
            }
        })?;
        if plan.change.is_unnoticed() {
            tokio::time::sleep(TABLE_AGE_MAX).await;
        }
        Ok(())
    }

    async fn deploy_once(&self, folder: &Arc<Folder>, is_dry_run: bool) -> Result<DeployResponse, Problem> {
        let name = &folder.name;
        let mut plan = self.plan(name, Some(folder)).await?;
        let containers = ContainerPlan::new(self, folder, &plan.deployed, plan.needs_approval).await?;
        plan.changes.splice(..0, containers.changes.iter().cloned());
        plan.warnings.extend(folder.warnings.iter().chain(&containers.warnings).cloned());
        if is_dry_run {
            return Ok(plan.into_response(self, name, true));
        }
        let stored = list_owned(&self.services, STATIC_CONTAINER, name).await?;
        let mut missing_files = self.upload(folder, &stored).await?;
        // Clients give up if they are asked for the same file twice in a row.
        if missing_files.is_empty() || missing_files.iter().any(|path| path.starts_with(DATA_FOLDER)) {
            missing_files =
                Vec::from_iter(BTreeSet::from_iter(missing_files.into_iter().chain(containers.missing_files())));
        }
        if !missing_files.is_empty() {
            return Ok(DeployResponse { missing_files, ..plan.into_response(self, name, false) });
        }
        let (files, mut steps): (Vec<&str>, Vec<Step>) = containers.puts(&plan.approver)?.into_iter().unzip();
        steps.extend(containers.deletes());
        steps.extend(plan.steps()?);
        if !plan.change.edits.is_empty() {
            steps.extend(unused_files(&stored, name, [&plan.deployed, &record_of(folder)]));
        }
        containers.create(self).await?;
        let mut own = plan.change.after.endpoints.iter().filter(|it| it.application.as_ref() == Some(name));
        if own.any(|endpoint| endpoint.definition.as_ref().is_ok_and(|definition| definition.has_session)) {
            sessions::prepare_container(&self.catalog.services).await?;
        }
        self.commit(&plan, steps, &files).await?;
        if let Err(problem) = containers.clean_up(self).await {
            plan.warnings
                .push(format!("an index that is no longer declared was not dropped: {}", problem.error.message));
        }
        Ok(plan.into_response(self, name, false))
    }

    pub(crate) async fn deploy(
        &self,
        name: String,
        files: Vec<ApplicationFile>,
        is_dry_run: bool,
    ) -> Result<DeployResponse, Problem> {
        self.require_deploy()?;
        let folder = Arc::new(compiling(move || Folder::read(&name, files)).await??);
        let is_basex = folder.settings.dialect.is_some();
        let mut response = retrying(|| self.deploy_once(&folder, is_dry_run)).await?;
        if (is_basex || is_dry_run) && response.missing_files.is_empty() {
            match self.survey(folder).await {
                Ok(obstacles) => {
                    let found = obstacles.into_iter().filter(|obstacle| obstacle.is_warning);
                    response.warnings.extend(found.map(|it| format!("{}:{}: {}", it.file, it.line.max(1), it.message)));
                }
                Err(problem) if is_dry_run => return Err(problem),
                // The deployment has been committed, so it must not be reported as failed.
                Err(problem) => {
                    let cause = &problem.error.message;
                    response.warnings.push(format!("the code was not checked for compatibility: {cause}"));
                }
            }
        }
        Ok(response)
    }

    async fn survey(&self, folder: Arc<Folder>) -> Result<Vec<Obstacle>, Problem> {
        let table = self.catalog.current().await?;
        compiling(move || obstacles(&folder, &table.sources)).await
    }

    /// A response that has only the name of the application and its obstacles.
    pub(crate) async fn list_obstacles(
        &self,
        name: String,
        files: Vec<ApplicationFile>,
    ) -> Result<DeployResponse, Problem> {
        self.require_deploy()?;
        let folder = Arc::new(compiling(move || Folder::with_faults(&name, files)).await??);
        let application = folder.name.clone();
        Ok(DeployResponse { application, obstacles: self.survey(folder).await?, ..DeployResponse::default() })
    }

    pub(crate) async fn undeploy(&self, name: &str, is_dry_run: bool) -> Result<DeployResponse, Problem> {
        SourceId::application(name)?;
        self.require_deploy()?;
        let plan = self.plan(name, None).await?;
        if !is_dry_run {
            let stored = list_owned(&self.services, STATIC_CONTAINER, name).await?;
            self.commit(&plan, plan.steps()?, &[]).await?;
            delete_listed(&self.services, STATIC_CONTAINER, stored).await?;
            if plan.deployed.settings.dialect.is_some() {
                // Another application of this name must not inherit the logins.
                let services = &self.catalog.services;
                let sessions = list_owned(services, SESSIONS_CONTAINER, name).await?;
                delete_listed(services, SESSIONS_CONTAINER, sessions).await?;
            }
        }
        Ok(plan.into_response(self, name, is_dry_run))
    }
}
