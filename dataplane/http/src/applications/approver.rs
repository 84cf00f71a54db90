//! Approves the documents that endpoints load while they run, as [`phoenixmldb_xquery::approval`] describes.

use crate::endpoints::source::SourceId;
use crate::endpoints::table::{Files, Table};
use phoenixmldb_access::Caller;
use phoenixmldb_access::endpoint::may_lend;
use phoenixmldb_proto::v1::Metadata;
use phoenixmldb_types::Access;
use phoenixmldb_xdm::{Node, ParseOptions, parse_xml};
use phoenixmldb_xquery::approval::{Role, Subject};
use std::collections::{BTreeMap, BTreeSet};

/// The extensions of stylesheets, and of the schemas that can have Schematron rules.
const CODE_EXTENSIONS: [&str; 4] = ["xsl", "xslt", "sch", "rng"];

/// Whether a file in `data/` is code, which a deployment approves.
pub(super) fn is_code(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, own)| CODE_EXTENSIONS.iter().any(|known| known.eq_ignore_ascii_case(own)))
}

/// Roles that an author holds.
#[derive(Clone, Default)]
pub(super) struct Approver(Vec<Role>);

impl Approver {
    /// For the roles with which the endpoints of an application run, or all endpoints for `None`.
    pub(super) fn new(table: &Table, application: Option<&str>, access: &Access, caller: &Caller) -> Self {
        let endpoints = table.endpoints.iter();
        let endpoints = endpoints.filter(|it| application.is_none() || it.application.as_deref() == application);
        let declared = application.and_then(|name| table.applications.get(name)?.settings.role.as_ref());
        let names: BTreeSet<&String> = endpoints.filter_map(|it| it.call.role.as_ref()).chain(declared).collect();
        let held = names.into_iter().filter(|name| !access.is_open() && may_lend(access, caller, name));
        Self(held.map(|name| Role::new(name, &access.transaction_key.0)).collect())
    }

    /// Whether an earlier deployment has approved the application for all of these roles.
    pub(super) fn has_approved(&self, table: &Table, application: &str) -> bool {
        let files = table.applications.get(application).map(|record| Files::of(application, record, &table.sources));
        self.0.iter().all(|role| files.as_ref().is_some_and(|files| role.has_approved(&files.subject)))
    }

    /// The approvals for the record of an application. Those of other roles stay, and are void if the files have changed.
    pub(super) fn of_files(&self, before: &Table, after: &Table, application: &str) -> BTreeMap<String, String> {
        let record = before.sources.get(&SourceId::Application(application.to_owned()));
        let mut approvals = record.map(|record| record.file_approvals.clone()).unwrap_or_default();
        if let Some(record) = after.applications.get(application) {
            let files = Files::of(application, record, &after.sources);
            approvals.extend(self.0.iter().map(|role| role.approve(&files.subject)));
        }
        approvals
    }

    /// The metadata with which to store a document. `None` without roles, and for content that the put will reject or that
    /// needs a stored DTD.
    pub(super) fn metadata(&self, container: &str, name: &str, content: &[u8]) -> Option<Metadata> {
        self.0.first()?;
        let tree = parse_xml(content, &ParseOptions::default()).ok()?;
        let subject = Subject::document(container, name, &Node::root_of(&tree));
        Some(Metadata { values: self.0.iter().map(|role| role.approve(&subject)).collect() })
    }
}
