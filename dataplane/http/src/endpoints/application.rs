//! The record of a deployed application: its settings, and which code and files belong to it.

use super::source::SourceId;
use phoenixmldb_access::EndpointCall;
pub(crate) use phoenixmldb_types::xquery_module::STATIC_CONTAINER;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The file that is served for its directory.
pub(crate) const INDEX_FILE: &str = "index.html";

/// The product for which an application was written.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Dialect {
    BaseX,
}

/// What applies to all endpoints of an application.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Settings {
    /// Empty, or a path without a final slash.
    pub(crate) path: String,
    /// The same, relative to `path`.
    pub(crate) static_path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) role: Option<String>,
    #[serde(rename = "public")]
    pub(crate) is_public: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dialect: Option<Dialect>,
    /// The origins of the pages that may call it, or `*`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) cors_origins: Vec<String>,
}

/// Stored as JSON, so a released member never changes its meaning.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Application {
    pub(crate) settings: Settings,
    pub(crate) modules: BTreeSet<String>,
    pub(crate) endpoints: BTreeSet<String>,
    /// The SHA-256 of each static file, by its path below `static/`.
    pub(crate) files: BTreeMap<String, String>,
    /// The names of the indexes that the manifest declares, by container.
    pub(crate) indexes: BTreeMap<String, BTreeSet<String>>,
    /// The SHA-256 of each document of the containers with `sync`, by container and name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) documents: BTreeMap<String, BTreeMap<String, String>>,
    /// The SHA-256 of each file that its code may read, by its path in the folder.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) resources: BTreeMap<String, String>,
    /// A digest of the schemas that the manifest declares and of their files, by container.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) schemas: BTreeMap<String, String>,
}

impl Application {
    pub(crate) fn sources(&self) -> impl Iterator<Item = SourceId> {
        let endpoints = self.endpoints.iter().cloned().map(SourceId::Endpoint);
        endpoints.chain(self.modules.iter().cloned().map(SourceId::Module))
    }

    /// The document of each file that its code may read, by `APPLICATION/PATH`.
    pub(crate) fn resource_documents(&self, name: &str) -> BTreeMap<String, String> {
        self.resources.iter().map(|(path, sha256)| (format!("{name}/{path}"), static_document(name, sha256))).collect()
    }

    /// The decoded path below `/app` at which a static file is served.
    pub(crate) fn path_of_file(&self, file: &str) -> String {
        format!("{}{}/{file}", self.settings.path, self.settings.static_path)
    }

    /// Static files are protected like an endpoint named `APPLICATION.static`.
    pub(crate) fn static_call(&self, name: &str) -> EndpointCall {
        let Settings { role, is_public, .. } = self.settings.clone();
        EndpointCall { names: vec![format!("{name}.static")], role, is_public }
    }
}

pub(crate) fn static_document(application: &str, sha256: &str) -> String {
    format!("{application}/{sha256}")
}
