//! The roles with which a query runs, or approves code. [`phoenixmldb_xquery::approval`] explains approvals.

use crate::coordinator::QueryCoordinator;
use crate::request::QueryRequest;
use crate::resolver::reader::ClusterReader;
use phoenixmldb_access::endpoint::may_lend;
use phoenixmldb_access::{names, roles};
use phoenixmldb_protocol::uris::document_uri;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, document_of};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xquery::approval::{Provenance, Role, UNAPPROVED_CODE, unapproved};
use phoenixmldb_xquery::web::EndpointCode;

impl QueryCoordinator {
    /// `None`: the query is no endpoint with a role, or the cluster has no users and ignores roles.
    pub(crate) fn lent_role(&self, request: &QueryRequest) -> Option<Role> {
        let name = request.endpoint.as_ref()?.role.as_ref()?;
        // Without a map there is no key, and no document from which code could be loaded either.
        let access = self.router().map().ok().map(|map| map.access.clone());
        if access.as_ref().is_some_and(|access| access.is_open()) {
            return None;
        }
        let key = access.map_or_else(|| uuid::Uuid::new_v4().to_string(), |access| access.transaction_key.0.clone());
        let files = request.invocation.as_ref().and_then(|invocation| invocation.code.files_subject.clone());
        Some(Role::new(name, &key).with_files(files))
    }
}

impl ClusterReader {
    /// Error: the caller may not approve code for the role.
    pub(crate) fn held_role(&self, name: &str) -> Result<Role> {
        let refused = |reason: String| fail(UNAPPROVED_CODE, format!("cannot approve code: {reason}"));
        let name = names::name(name).map_err(|error| refused(error.to_string()))?;
        let map = self.coordinator.router().map().map_err(|error| self.query_error(error))?;
        let (access, caller) = (&map.access, &self.coordinator.call().caller);
        if access.is_open() {
            return Err(refused(
                "the cluster has no users, and ignores roles; approve it after securing it".to_owned(),
            ));
        }
        if !may_lend(access, caller, &name) {
            let who = caller.shown();
            return Err(refused(format!(
                "{who} does not hold the role {name}; ask a user who does, or an administrator"
            )));
        }
        if !roles::exists(access, &name) {
            return Err(refused(format!("there is no role {name}; phoenixmldb-cluster role ls lists the roles")));
        }
        Ok(Role::new(&name, &access.transaction_key.0))
    }

    /// A module that an endpoint with a role loads while it runs. Those that it imports were approved together with it.
    pub(crate) fn approved_module(
        &self,
        role: &Role,
        code: Option<&EndpointCode>,
        namespace: &str,
    ) -> Result<(Option<Str>, String)> {
        let missing = || fail("XQST0059", format!("no module is stored for the namespace {namespace}"));
        let name = document_of(namespace).map_err(|_| missing())?;
        let uri = Some(Str::from(document_uri(MODULES_CONTAINER, name.as_str())));
        if let Some(text) = code.and_then(|code| code.modules.get(namespace)) {
            return Ok((uri, text.to_string()));
        }
        let found = self.runtime.block_on(Box::pin(self.fetch_document(MODULES_CONTAINER, name.as_str())));
        let document = found.map_err(|error| self.query_error(error))?.ok_or_else(missing)?;
        match role.objection([&Provenance::of(&document)]) {
            Some(objection) => Err(unapproved(&format!("load the module {namespace}"), &objection)),
            None => Ok((uri, document.string_value().to_owned())),
        }
    }
}
