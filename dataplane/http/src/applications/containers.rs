//! The containers, indexes and initial documents of an application.

use super::Author;
use super::approver::{Approver, is_code};
use super::folder::{Container, File, Folder, media_type_of};
use super::schemas::Schemas;
use crate::binary::may_be_markup;
use crate::endpoints::application::Application;
use crate::limits::INITIAL_DATA_BYTES_MAX;
use crate::memory::too_large;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_proto::local::Step;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ContainerOptions, CreateContainerRequest, CreateIndexRequest, DeploymentChange, DropIndexRequest,
    GetContainerRequest, ListIndexesRequest, TransactionDeleteRequest, TransactionPutRequest,
    TransactionSetMetadataRequest,
};
use phoenixmldb_types::{Code, IndexDefinition, MediaType};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct ContainerPlan {
    /// Stylesheets are stored even if they have not changed.
    needs_approval: bool,
    created: Vec<CreateContainerRequest>,
    /// Indexes whose names get a new definition.
    replaced: Vec<DropIndexRequest>,
    indexes: Vec<CreateIndexRequest>,
    dropped: Vec<DropIndexRequest>,
    schemas: Vec<Schemas>,
    documents: Vec<InitialDocument>,
    deleted: Vec<TransactionDeleteRequest>,
    pub(super) changes: Vec<DeploymentChange>,
    pub(super) warnings: Vec<String>,
}

struct InitialDocument {
    container: String,
    name: String,
    file: File,
    may_replace: bool,
}

pub(super) fn change(kind: &str, name: &str, action: &str) -> DeploymentChange {
    DeploymentChange { kind: kind.to_owned(), name: name.to_owned(), action: action.to_owned(), ..Default::default() }
}

/// The media type of a file that is stored as bytes; empty for XML and JSON.
fn binary_type(name: &str, content: &[u8]) -> &'static str {
    match media_type_of(name) {
        Some(known) if known.starts_with("application/") && (known.ends_with("xml") || known.ends_with("json")) => "",
        Some("text/xml") => "",
        Some(known) => known,
        None if !content.is_empty() && may_be_markup(content) => "",
        None => MediaType::UNKNOWN,
    }
}

impl ContainerPlan {
    fn drop_index(&mut self, container: &str, name: &str, action: &str) -> DropIndexRequest {
        self.changes.push(change("index", &format!("{container}: {name}"), action));
        DropIndexRequest { container: container.to_owned(), name: name.to_owned(), if_exists: true, call_id: None }
    }

    fn add_documents(&mut self, name: &str, container: &Container) {
        for (document, file) in &container.documents {
            self.documents.push(InitialDocument {
                container: name.to_owned(),
                name: document.clone(),
                file: file.clone(),
                may_replace: container.sync,
            });
        }
        if !container.documents.is_empty() {
            self.changes.push(change("data", &format!("{name} ({} documents)", container.documents.len()), "add"));
        }
    }

    /// Plans what differs from the `deployed` hashes. Documents that no deployment has stored are never deleted.
    fn sync_documents(&mut self, name: &str, container: &Container, deployed: &BTreeMap<String, String>) {
        for (document, file) in &container.documents {
            let action = match deployed.get(document) {
                Some(sha256) if *sha256 == file.sha256 && !(self.needs_approval && is_code(document)) => continue,
                Some(_) => "change",
                None => "add",
            };
            self.changes.push(change("data", &format!("{name}/{document}"), action));
            let (container, name) = (name.to_owned(), document.clone());
            self.documents.push(InitialDocument { container, name, file: file.clone(), may_replace: true });
        }
        for document in deployed.keys().filter(|document| !container.documents.contains_key(*document)) {
            self.changes.push(change("data", &format!("{name}/{document}"), "remove"));
            let (container, name) = (name.to_owned(), document.clone());
            self.deleted.push(TransactionDeleteRequest { container, name, if_exists: true, ..Default::default() });
        }
    }

    async fn add(
        &mut self,
        author: &Author,
        name: &str,
        container: &Container,
        deployed: &Application,
    ) -> Result<(), Problem> {
        let request = GetContainerRequest { name: name.to_owned(), ..GetContainerRequest::default() };
        let found = match author.services.get_container(request).await.map_err(Problem::from) {
            Err(problem) if problem.error.code == Code::ContainerNotFound => {
                let options = ContainerOptions {
                    shard_key_path: container.shard_key_path.clone().unwrap_or_default(),
                    preserve_whitespace: container.preserve_whitespace,
                    indexes: container.indexes.iter().map(ToString::to_string).collect(),
                };
                let options = Some(options);
                self.created.push(CreateContainerRequest {
                    placement: None,
                    name: name.to_owned(),
                    options,
                    if_not_exists: true,
                    call_id: None,
                });
                self.changes.push(change("container", name, "add"));
                let added =
                    container.indexes.iter().map(|it| change("index", &format!("{name}: {}", it.name()), "add"));
                self.changes.extend(added);
                self.add_documents(name, container);
                return Ok(());
            }
            found => found?.into_inner().container.unwrap_or_default(),
        };
        let options = found.options.unwrap_or_default();
        if container.shard_key_path.as_ref().is_some_and(|path| *path != options.shard_key_path)
            || container.preserve_whitespace.is_some_and(|keeps| keeps != options.preserve_whitespace.unwrap_or(true))
        {
            self.warnings.push(format!("the container {name} exists with other options, which cannot be changed"));
        }
        if found.documents == 0 {
            self.add_documents(name, container);
        } else if container.sync {
            self.sync_documents(name, container, deployed.documents.get(name).unwrap_or(&BTreeMap::new()));
        }
        let request = ListIndexesRequest { container: name.to_owned(), ..ListIndexesRequest::default() };
        let existing = author.services.list_indexes(request).await?.into_inner().indexes;
        for index in &container.indexes {
            match existing.iter().find(|known| known.name == index.name()) {
                Some(known) if IndexDefinition::parse(&known.definition).is_ok_and(|known| known == *index) => continue,
                Some(_) => {
                    let request = self.drop_index(name, index.name(), "change");
                    self.replaced.push(request);
                }
                None => self.changes.push(change("index", &format!("{name}: {}", index.name()), "add")),
            }
            let definition = index.to_string();
            self.indexes.push(CreateIndexRequest {
                container: name.to_owned(),
                definition,
                if_not_exists: true,
                call_id: None,
            });
        }
        let old = deployed.indexes.get(name).into_iter().flatten();
        for stale in old.filter(|old| container.indexes.iter().all(|index| index.name() != **old)) {
            if existing.iter().any(|known| known.name == *stale) {
                let request = self.drop_index(name, stale, "remove");
                self.dropped.push(request);
            }
        }
        Ok(())
    }

    /// Schemas that no deployment has set are replaced only by those of the manifest, and never removed.
    fn add_schemas(&mut self, schemas: Schemas, deployed: &Application) {
        let is_new = self.created.iter().any(|request| request.name == schemas.container);
        let action = match (deployed.schemas.get(&schemas.container).filter(|_| !is_new), schemas.digest()) {
            (before, after) if before == after.as_ref() => return,
            (None, _) => "add",
            (_, None) => "remove",
            _ => "change",
        };
        self.changes.push(change("schema", &schemas.container, action));
        self.schemas.push(schemas);
    }

    /// The indexes of a container that the manifest no longer names stay, like the container itself.
    pub(super) async fn new(
        author: &Author,
        folder: &Folder,
        deployed: &Application,
        needs_approval: bool,
    ) -> Result<Self, Problem> {
        let mut plan = Self { needs_approval, ..Self::default() };
        for (name, container) in &folder.containers {
            plan.add(author, name, container, deployed).await?;
            plan.add_schemas(Schemas::of(folder, name), deployed);
        }
        // A missing permission must not leave the deployment half done.
        let created = plan.created.iter().map(|request| &request.name);
        let changed = plan.indexes.iter().map(|it| &it.container).chain(plan.dropped.iter().map(|it| &it.container));
        created
            .chain(changed)
            .chain(plan.schemas.iter().map(|it| &it.container))
            .try_for_each(|name| author.require(name, Permissions::of(&[Permission::Container])))?;
        plan.documents.iter().try_for_each(|it| author.require(&it.container, Permissions::of(&[Permission::Put])))?;
        plan.deleted.iter().try_for_each(|it| author.require(&it.container, Permissions::of(&[Permission::Delete])))?;
        Ok(plan)
    }

    /// The paths of all initial documents and schemas, if the content of any is missing: one request needs them all.
    pub(super) fn missing_files(&self) -> Vec<String> {
        let files =
            self.documents.iter().map(|it| &it.file).chain(self.schemas.iter().flat_map(|it| it.files.values()));
        let is_complete = files.clone().all(|file| file.content.is_some());
        Vec::from_iter(files.filter(|_| !is_complete).map(|file| file.path.clone()).collect::<BTreeSet<_>>())
    }

    /// The puts of the initial documents, each with the path of its file.
    pub(super) fn puts(&self, approver: &Approver) -> Result<Vec<(&str, Step)>, Problem> {
        let contents = self.documents.iter().filter_map(|document| Some((document, document.file.content.clone()?)));
        if contents.clone().map(|(_, content)| content.len()).sum::<usize>() > INITIAL_DATA_BYTES_MAX {
            return Err(too_large("the folder data/", INITIAL_DATA_BYTES_MAX).help("load these documents with import"));
        }
        let puts = contents.flat_map(|(InitialDocument { container, name, file, may_replace }, content)| {
            let media_type = binary_type(name, &content).to_owned();
            let approvals = if is_code(name) { approver.metadata(container, name, &content) } else { None };
            let (container, name) = (container.clone(), name.clone());
            // Metadata in the put would replace the user's own, and the approvals of other roles.
            let approve = approvals.map(|set| {
                let (container, name, set) = (container.clone(), name.clone(), Some(set));
                Step::SetMetadata(TransactionSetMetadataRequest { container, name, set, ..Default::default() }, None)
            });
            let request = TransactionPutRequest {
                container,
                name,
                content,
                media_type,
                if_version: (!may_replace).then_some(0),
                ..Default::default()
            };
            [Step::Put(request)].into_iter().chain(approve).map(|step| (file.path.as_str(), step))
        });
        Ok(puts.collect())
    }

    pub(super) fn deletes(&self) -> impl Iterator<Item = Step> {
        self.deleted.iter().cloned().map(Step::Delete)
    }

    /// What the new code and the initial documents need.
    pub(super) async fn create(&self, author: &Author) -> Result<(), Problem> {
        for request in &self.created {
            author.services.create_container(request.clone()).await?;
        }
        for schemas in &self.schemas {
            author.services.set_rules(schemas.request()).await?;
        }
        for request in &self.replaced {
            author.services.drop_index(request.clone()).await?;
        }
        for request in &self.indexes {
            author.services.create_index(request.clone()).await?;
        }
        Ok(())
    }

    /// Drops the indexes that only the old code needed.
    pub(super) async fn clean_up(&self, author: &Author) -> Result<(), Problem> {
        for request in &self.dropped {
            author.services.drop_index(request.clone()).await?;
        }
        Ok(())
    }
}
