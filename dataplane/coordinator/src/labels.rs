//! The labels of a request's caller: what its reads may see, and what its writes may change.
//!
//! Shards get the labels that the caller has, not those that it lacks, so a node that has not heard of a new label still hides it.

use crate::coordinator::Coordinator;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::control_request::ContainerChange;
use phoenixmldb_types::limits::LABELS_MAX;
use phoenixmldb_types::xquery_module::is_system_container;
use phoenixmldb_types::{Actor, Code, ContainerName, Feature, Label, Labels, MapContainer, Visibility, boxed};
use std::time::Duration;

impl Coordinator {
    /// What the request may read of a container.
    #[must_use]
    pub fn visibility(&self, container: &MapContainer) -> Visibility {
        let mut visible = self.given_visibility().cloned().unwrap_or_else(|| {
            let labels = self.caller().rights.labels(container.name.as_str(), self.call().needed);
            let is_past = self.given_timestamp().is_some() && labels != Labels::All;
            let is_restricted = labels.first_missing(&*container.labels).is_some();
            Visibility { labels, is_past, is_restricted, ..Visibility::default() }
        });
        if let Some(known) = self.departures() {
            visible.departed = known.lock().get(&container.id).cloned().unwrap_or_default();
        }
        visible
    }

    /// As [`Self::visibility`], for a history or a feed.
    pub(crate) fn visibility_of_past(&self, container: &MapContainer) -> Visibility {
        let visible = self.visibility(container);
        Visibility { is_past: visible.labels != Labels::All, ..visible }
    }

    /// Checks that the caller has what the request needs on every label, for work that concerns all documents.
    pub fn check_all_labels(&self, container: &MapContainer) -> Result<(), CoordinatorError> {
        Ok(self.caller().check_all_labels(container, self.call().needed)?)
    }

    /// Whether the caller lacks a label for any permission that it has on a container.
    pub(crate) fn lacks_labels(&self, container: &MapContainer) -> bool {
        let (rights, name) = (&self.caller().rights, container.name.as_str());
        let has = (!container.labels.is_empty()).then(|| rights.on(name)).filter(|has| !has.is_empty());
        has.is_some_and(|has| rights.labels(name, has).first_missing(&*container.labels).is_some())
    }

    /// On whose behalf the request puts or deletes the documents of a container.
    pub(crate) fn actor(&self, container: &ContainerName, needed: Permission) -> Actor {
        // The previous release could not decode it. Until that has left, no document has a label.
        if !self.router().map().is_ok_and(|map| map.supports(Feature::Labels)) {
            return Actor::default();
        }
        let labels = self.caller().rights.labels(container.as_str(), Permissions::of(&[needed]));
        Actor { author: self.caller().author(), labels }
    }

    /// Checks the label that a put gives its document. The shard checks the one that it replaces.
    pub(crate) fn check_label(
        &self,
        container: &MapContainer,
        content: &EncodedDocument,
    ) -> Result<(), CoordinatorError> {
        let Some(label) = &content.label else { return Ok(()) };
        self.require(Feature::Labels)?;
        let name = container.name.as_str();
        if !label.is_none() && !container.labels.contains(label) {
            return Err(CoordinatorError::Control {
                code: Code::InvalidArgument,
                message: format!("container {name} has no label {label}"),
                help: format!("add it first: phoenixmldb-cluster container set {name} --add-label {label}"),
            });
        }
        match self.actor(&container.name, Permission::Put).labels.covers(label) {
            true => Ok(()),
            false => Err(self.caller().lacks_label(name, label, Permission::Put).into()),
        }
    }

    /// A document with the label of its request, if that has one, after [`Self::check_label`].
    pub(crate) fn labeled(
        &self,
        container: &MapContainer,
        content: EncodedDocument,
        label: Option<&Label>,
    ) -> Result<EncodedDocument, CoordinatorError> {
        let content = EncodedDocument { label: label.cloned().or(content.label), ..content };
        self.check_label(container, &content).map(|()| content)
    }

    /// The error for a change that a shard has refused because of a label. `None`: the caller must not learn that the document exists.
    pub(crate) fn label_denial(
        &self,
        container: &str,
        label: &Label,
        exists: bool,
        needed: Permission,
    ) -> Option<CoordinatorError> {
        let may_know = !exists || self.caller().rights.labels(container, Permissions::NONE).covers(label);
        may_know.then(|| self.caller().lacks_label(container, label, needed).into())
    }

    /// When this returns, the nodes that are up know the labels.
    #[boxed]
    pub async fn add_labels(
        &self,
        name: &str,
        labels: &[String],
        limit: Duration,
    ) -> Result<MapContainer, CoordinatorError> {
        let name = ContainerName::parse(name)?;
        self.check_container(&name)?;
        self.require(Feature::Labels)?;
        let refused = |rule: String| Err(CoordinatorError::Field { field: "labels", rule });
        if is_system_container(name.as_str()) {
            return refused(format!("{name} is a system container, whose documents cannot have labels"));
        }
        if labels.len() > LABELS_MAX {
            return refused(format!("{} labels exceed the limit of {LABELS_MAX}", labels.len()));
        }
        let labels: Vec<Label> = labels.iter().map(|label| Label::parse(label)).collect::<Result<_, _>>()?;
        if labels.contains(&Label::NONE) {
            return refused("a label cannot be empty".to_owned());
        }
        // Otherwise the caller would lose the container for good.
        self.caller().check_labels(name.as_str(), &labels.iter().cloned().collect(), self.call().needed)?;
        let added = self.control().change_container(&name, ContainerChange::Labels(labels), None);
        Ok(tokio::time::timeout(limit, added).await.map_err(|_| CoordinatorError::Deadline { limit })??.0)
    }
}

/// The error for a put whose name belongs to a hidden document.
pub(crate) fn name_taken(container: &str, document: &str) -> CoordinatorError {
    CoordinatorError::Control {
        code: Code::PermissionDenied,
        message: format!("the name {container}/{document} is taken by a document that you may not read"),
        help: "choose another name, or ask an administrator for access".to_owned(),
    }
}
