//! A query as this node has compiled it.

use crate::shards::items::{OutputForm, Style};
use phoenixmldb_types::{ContainerId, ContainerName, ShardKeyPath};
use phoenixmldb_xquery::Query;
use phoenixmldb_xquery::distribute::Plan;
use phoenixmldb_xquery::distribute::document_filters::DocumentFilter;
use phoenixmldb_xquery::distribute::projection::Parts;
use phoenixmldb_xquery::distribute::sources::Sources;
use std::sync::Arc;

/// What a compiled query depends on, beside its text and the modules that it imports.
#[derive(Clone, PartialEq)]
pub(crate) struct CompileKey {
    pub(crate) default_container: String,
    pub(crate) style: Style,
    /// The containers with a shard key path that the caller sees.
    pub(crate) keyed: Vec<(ContainerId, ContainerName, ShardKeyPath)>,
}

impl CompileKey {
    /// Whether the variables of a request can restrict this query to one shard.
    pub(crate) fn may_restrict(&self, compiled: &CompiledQuery) -> bool {
        let read = compiled.plan.fragment().map(|fragment| fragment.container.as_str());
        self.keyed.iter().any(|(_, name, _)| read.is_none_or(|read| read == name.as_str()))
    }
}

#[derive(Clone)]
pub(crate) struct CompiledQuery {
    pub(crate) query: Arc<Query>,
    pub(crate) plan: Plan,
    /// Plans that take the place of `plan` if the sizes of their containers allow it.
    pub(crate) joins: Vec<Plan>,
    /// Set if the query reads one container, and its conditions accept only documents with this shard key.
    pub(crate) only_key: Option<(ContainerId, String)>,
    /// How the shards write the items.
    pub(crate) style: Style,
    /// How the whole result is written, as far as it is known before the query runs.
    pub(crate) form: Option<Box<OutputForm>>,
    /// What the query reads if it runs on this node.
    pub(crate) sources: Sources,
    /// What it needs of the documents that it gets from `doc()`; `None`: perhaps all.
    pub(crate) parts: Option<Arc<Parts>>,
    /// Which documents of its collections it needs if it runs on this node.
    pub(crate) filters: Arc<[DocumentFilter]>,
}

impl CompiledQuery {
    /// The name of the plan in the summary and in metrics.
    pub(crate) const fn kind(&self) -> &'static str {
        match self.plan {
            Plan::PerDocument(_) | Plan::Part(..) | Plan::Sorted(..) => "document",
            Plan::Aggregate { .. } | Plan::Partial(..) => "aggregate",
            Plan::Here(_) => "here",
        }
    }
}
