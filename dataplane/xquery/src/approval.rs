//! Decides whether code that a query loads while it runs may use the role of its endpoint.
//!
//! Stylesheets, schemas and modules are ordinary documents, and the permission to write one must not be enough to obtain a
//! role. An approval is an HMAC, under a key of the cluster, of the role, the address and the content of a document. It is
//! stored in the document's metadata, so every snapshot has the approvals that belong to its code.

use phoenixmldb_xdm::error::{Error, fail};
use phoenixmldb_xdm::serialize::xml::to_xml;
use phoenixmldb_xdm::{Atomic, Node};
use ring::{digest, hmac};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The code of the error with which unapproved code is denied the role.
pub const UNAPPROVED_CODE: &str = "PXEP0003";

/// The name of a role follows it.
const METADATA_KEY_PREFIX: &str = "approval:";

/// Most documents that an error names, so that the command in it stays readable.
const NAMED_DOCUMENTS_MAX: usize = 8;

/// Content at an address, with the approvals that it claims.
#[derive(Clone, Debug)]
pub struct Subject {
    address: String,
    digest: Vec<u8>,
    approvals: BTreeMap<String, String>,
}

impl Subject {
    /// A document that is stored, or is about to be, under this name.
    #[must_use]
    pub fn document(container: &str, name: &str, document: &Node) -> Self {
        Self::new(format!("{container}/{name}"), &to_xml(&document.at(0)))
    }

    /// The files of an application, each with a name that contains the hash of its content.
    #[must_use]
    pub fn files(application: &str, files: &BTreeMap<String, String>) -> Self {
        let entries = files.iter().map(|(path, name)| format!("{}:{path}{}:{name}", path.len(), name.len()));
        Self::new(format!("file:{application}"), &entries.collect::<String>())
    }

    fn new(address: String, content: &str) -> Self {
        let digest = digest::digest(&digest::SHA256, content.as_bytes()).as_ref().to_vec();
        Self { address, digest, approvals: BTreeMap::new() }
    }

    /// Takes entries that [`Role::approve`] has returned.
    #[must_use]
    pub fn with_approvals(self, approvals: BTreeMap<String, String>) -> Self {
        Self { approvals, ..self }
    }
}

/// Where a piece of code comes from. It is the same for every caller, so it can be cached with the compiled code.
#[derive(Clone, Debug)]
pub enum Provenance {
    /// A document of a container.
    Stored(Subject),
    /// A file of the endpoint's application.
    File,
    /// Text, or a node that has been constructed. Anybody may have supplied it.
    Computed,
}

impl Provenance {
    /// The provenance of a node of a stored document, or [`Self::Computed`].
    #[must_use]
    pub fn of(node: &Node) -> Self {
        let Some(facts) = node.tree.facts() else { return Self::Computed };
        let approvals = facts.metadata.iter().filter(|(key, _)| key.starts_with(METADATA_KEY_PREFIX));
        let approvals: BTreeMap<_, _> = approvals.map(|(key, value)| (key.to_string(), value.to_string())).collect();
        // Most documents claim no approval, and need not be hashed.
        Self::Stored(if approvals.is_empty() {
            Subject { address: format!("{}/{}", facts.container, facts.name), digest: Vec::new(), approvals }
        } else {
            Subject::document(&facts.container, &facts.name, node).with_approvals(approvals)
        })
    }
}

/// A role, with the key that signs its approvals.
#[derive(Clone, Debug)]
pub struct Role {
    name: String,
    key: hmac::Key,
    files: Option<Arc<Subject>>,
}

impl Role {
    /// `cluster_key` is the secret that all nodes share.
    #[must_use]
    pub fn new(name: &str, cluster_key: &str) -> Self {
        Self { name: name.to_owned(), key: hmac::Key::new(hmac::HMAC_SHA256, cluster_key.as_bytes()), files: None }
    }

    /// Sets the files for which [`Provenance::File`] stands.
    #[must_use]
    pub fn with_files(self, files: Option<Arc<Subject>>) -> Self {
        Self { files, ..self }
    }

    /// The key and the value of the approval.
    #[must_use]
    pub fn approve(&self, subject: &Subject) -> (String, String) {
        let mut context = hmac::Context::with_key(&self.key);
        for part in ["loaded code".as_bytes(), self.name.as_bytes(), subject.address.as_bytes(), &subject.digest] {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        let signature = Atomic::Base64Binary(context.sign().as_ref().to_vec().into());
        (format!("{METADATA_KEY_PREFIX}{}", self.name), signature.to_str().to_string())
    }

    /// Whether the subject has the approval of this role.
    #[must_use]
    pub fn has_approved(&self, subject: &Subject) -> bool {
        !subject.approvals.is_empty() && {
            let (key, value) = self.approve(subject);
            subject.approvals.get(&key) == Some(&value)
        }
    }

    fn admits(&self, code: &Provenance) -> bool {
        match code {
            Provenance::Stored(subject) => self.has_approved(subject),
            Provenance::File => self.files.as_ref().is_some_and(|files| self.has_approved(files)),
            Provenance::Computed => false,
        }
    }

    /// Why these pieces of code may not use the role together, and what to do about it. `None`: they may.
    #[must_use]
    pub fn objection<'a>(&self, code: impl IntoIterator<Item = &'a Provenance>) -> Option<String> {
        let role = &self.name;
        let mut addresses = Vec::new();
        for unapproved in code.into_iter().filter(|code| !self.admits(code)) {
            match unapproved {
                Provenance::Stored(Subject { address, .. }) => {
                    let address = literal(address);
                    if addresses.len() < NAMED_DOCUMENTS_MAX && !addresses.contains(&address) {
                        addresses.push(address);
                    }
                }
                Provenance::File => {
                    return Some(format!(
                        "the files of the application have not been approved for the role {role}; deploy it again, as \
                         a user who holds the role"
                    ));
                }
                Provenance::Computed => return Some(self.objection_to_computed()),
            }
        }
        (!addresses.is_empty()).then(|| {
            format!(
                "the code has not been approved for the role {role}; review it, and run as a user who holds the role: \
                 phoenixmldb-cluster query \"dbxml:approve(({}), '{role}')\"",
                addresses.join(", ")
            )
        })
    }

    pub(crate) fn objection_to_computed(&self) -> String {
        format!(
            "code that is constructed, or evaluated from text, cannot use the role {}; pass it what it needs as \
             parameters, or store it as a document and approve it with dbxml:approve()",
            self.name
        )
    }
}

/// The writer of a document chooses its name, which must have no meaning to XQuery or to the shell.
fn literal(address: &str) -> String {
    let escaped = |byte: u8| match byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    format!("'{}'", address.bytes().map(escaped).collect::<String>())
}

/// The error for an `attempt` such as "read orders/o1.xml", with the result of [`Role::objection`].
#[must_use]
pub fn unapproved(attempt: &str, objection: &str) -> Box<Error> {
    fail(UNAPPROVED_CODE, format!("cannot {attempt}: {objection}")).about_no_document()
}

pub(crate) fn is_unapproved(error: &Error) -> bool {
    error.is(phoenixmldb_xdm::ErrorCode(UNAPPROVED_CODE))
}

/// Whether a resource could be read. A denial is an error, because "no" would silently change the result.
pub(crate) fn is_available<T>(read: Result<T, Box<Error>>) -> Result<bool, Box<Error>> {
    match read {
        Err(error) if is_unapproved(&error) => Err(error),
        read => Ok(read.is_ok()),
    }
}
