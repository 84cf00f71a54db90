//! Who calls, and with which rights.

use crate::error::Denied;
use crate::permission::{Permission, Permissions};
use crate::rights::{Rights, Verdict};
use crate::roles;
use phoenixmldb_types::provider::provider_of;
use phoenixmldb_types::{Access, Author, Label, MapContainer};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock, Mutex};

/// A request, as the services see it: the gate of the client port has found out who has sent it.
#[derive(Clone, Debug)]
pub struct Call {
    pub caller: Arc<Caller>,
    /// What the request needs on every container that it names.
    pub needed: Permissions,
    /// What the call is about, if the audit log has to say it.
    pub about: Option<Arc<Mutex<Vec<String>>>>,
}

/// Most names that the audit log has of one call: a query may look up thousands of containers.
const NAMES_MAX: usize = 16;

/// Longest name in the audit log, in bytes: more than a container and a document have together. Names are noted before anybody has
/// checked them.
const NAME_BYTES_MAX: usize = 2_048;

impl Call {
    /// A request of the node itself, or to an open cluster.
    #[must_use]
    pub fn unrestricted() -> Self {
        Self { caller: Caller::unrestricted(), needed: Permissions::NONE, about: None }
    }

    /// The same request, for a container on which it needs something else.
    #[must_use]
    pub fn needing(&self, needed: Permissions) -> Self {
        Self { caller: self.caller.clone(), needed, about: self.about.clone() }
    }

    /// Remembers a container, a user or another name for the audit log.
    pub fn note(&self, name: &str) {
        let name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
        let about = self.about.as_ref().and_then(|about| about.lock().ok());
        if let Some(mut about) =
            about.filter(|about| about.len() < NAMES_MAX && !about.iter().any(|known| known == name))
        {
            about.push(name.to_owned());
        }
    }

    /// The names that have been noted. `None` if there are none, or some may have been dropped.
    #[must_use]
    pub fn all_noted(&self) -> Option<Vec<String>> {
        let about = self.about.as_ref()?.lock().ok()?;
        (1..NAMES_MAX).contains(&about.len()).then(|| about.clone())
    }

    /// Remembers a document for the audit log.
    pub fn note_document(&self, container: &str, name: &str) {
        if self.about.is_some() {
            self.note(container);
            self.note(&format!("{container}/{name}"));
        }
    }

    /// Remembers a query for the audit log, by its SHA-256: its text may hold what documents hold.
    pub fn note_query(&self, text: &str) {
        if self.about.is_some() {
            self.note(&format!("sha256:{}", hex::encode(Sha256::digest(text.as_bytes()))));
        }
    }

    /// Whether the container of this name is to look to the caller as if it existed, if it does. Error: the caller knows
    /// the container, and lacks a permission.
    pub fn sees(&self, container: &str) -> Result<bool, Denied> {
        self.note(container);
        self.caller.check_container(container, self.needed)
    }
}

/// What a verified token says about its user.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Token {
    /// For display; may be empty.
    pub name: String,
    /// Those of the user's groups that had roles when the token was verified.
    pub groups: BTreeSet<String>,
    /// From when it is refused, in milliseconds since 1970. Only the gate that has verified it knows.
    pub ends_ms: Option<u64>,
}

/// Who has sent a request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Caller {
    /// The name of a local user, or `PROVIDER:SUBJECT`; `None` for callers who have not signed in.
    pub user: Option<String>,
    /// `None` unless the user has signed in through a provider.
    pub token: Option<Arc<Token>>,
    pub rights: Rights,
}

impl Caller {
    /// The node itself, and everybody while the cluster is open: may do everything.
    #[must_use]
    pub fn unrestricted() -> Arc<Self> {
        static ONE: LazyLock<Arc<Caller>> =
            LazyLock::new(|| Arc::new(Caller { rights: Rights::ALL, ..Caller::default() }));
        ONE.clone()
    }

    /// A local user, or an anonymous client for `None`, with the rights of their roles.
    #[must_use]
    pub fn of(access: &Access, user: Option<String>) -> Self {
        Self { user, ..Self::default() }.under(access)
    }

    /// Any user, with the rights of their roles. The token counts only for the user of a provider.
    #[must_use]
    pub fn with_token(access: &Access, user: Option<String>, token: Token) -> Self {
        let token = user.as_deref().and_then(provider_of).map(|_| Arc::new(token));
        Self { user, token, ..Self::default() }.under(access)
    }

    /// The same caller with the rights that `access` gives them.
    #[must_use]
    pub fn under(&self, access: &Access) -> Self {
        Self { user: self.user.clone(), token: self.token.clone(), rights: roles::rights(access, &self.roles(access)) }
    }

    #[must_use]
    pub fn roles(&self, access: &Access) -> BTreeSet<String> {
        let Some(user) = &self.user else { return [roles::ANONYMOUS.to_owned()].into() };
        let Some(token) = &self.token else {
            return access.users.get(user).map(|user| user.roles.clone()).unwrap_or_default();
        };
        let provider = provider_of(user).and_then(|name| access.providers.get(name));
        token.groups.iter().filter_map(|group| provider?.mappings.get(group)).flatten().cloned().collect()
    }

    /// The caller in messages: `anna`, or `a caller without login`.
    #[must_use]
    pub fn shown(&self) -> &str {
        self.user.as_deref().unwrap_or("an anonymous client")
    }

    /// Whether something that `owner` has begun is this caller's own. `None` stands for all who have not signed in.
    #[must_use]
    pub fn owns(&self, owner: Option<&str>) -> bool {
        self.rights == Rights::ALL && self.user.is_none() || self.user.as_deref() == owner
    }

    /// Checks what a call needs on the whole cluster.
    pub fn check(&self, needed: Permissions) -> Result<(), Denied> {
        match self.rights.has(needed) {
            true => Ok(()),
            false => Err(Denied { who: self.shown().to_owned(), needed, container: None }),
        }
    }

    /// Checks what a call needs on a container. `Ok(false)`: the container is hidden, and the caller has to get the
    /// answer of one that does not exist.
    pub fn check_container(&self, container: &str, needed: Permissions) -> Result<bool, Denied> {
        match self.rights.check(container, needed) {
            Verdict::Allowed => Ok(true),
            Verdict::Hidden => Ok(false),
            Verdict::Lacks(needed) => {
                Err(Denied { who: self.shown().to_owned(), needed, container: Some(container.to_owned()) })
            }
        }
    }

    /// Checks permissions on all documents of a container, whatever their labels.
    pub fn check_all_labels(&self, container: &MapContainer, needed: Permissions) -> Result<(), Denied> {
        self.check_labels(container.name.as_str(), &container.labels, needed)
    }

    /// As [`Self::check_all_labels`], for a container with this name and these labels.
    pub fn check_labels(&self, name: &str, labels: &BTreeSet<Label>, needed: Permissions) -> Result<(), Denied> {
        if self.rights.labels(name, needed).first_missing(labels).is_none() {
            return Ok(());
        }
        let needed = if needed.is_empty() { Permissions::of(&[Permission::Get]) } else { needed };
        let container = if labels.is_empty() { name.to_owned() } else { format!("{name}@*") };
        Err(Denied { who: self.shown().to_owned(), needed, container: Some(container) })
    }

    /// The refusal of a permission on the documents with a label.
    #[must_use]
    pub fn lacks_label(&self, container: &str, label: &Label, needed: Permission) -> Denied {
        let container = if label.is_none() { container.to_owned() } else { format!("{container}@{label}") };
        Denied { who: self.shown().to_owned(), needed: Permissions::of(&[needed]), container: Some(container) }
    }

    /// Whether the caller may know who has written the documents of a container: as one of the writers, or to back them up.
    #[must_use]
    pub fn sees_authors(&self, container: &str) -> bool {
        self.rights.on(container).has(Permission::Put) || self.rights.has(Permissions::of(&[Permission::Monitor]))
    }

    /// What the versions that the caller writes record.
    #[must_use]
    pub fn author(&self) -> Option<Author> {
        Author::new(self.user.as_ref()?, self.token.as_ref().map_or("", |token| &token.name))
    }

    /// As [`Caller::check_container`], for a container that is to be created: then nothing has to be hidden.
    pub fn check_container_right(&self, container: &str, needed: Permissions) -> Result<(), Denied> {
        match self.check_container(container, needed)? {
            true => Ok(()),
            false => Err(Denied { who: self.shown().to_owned(), needed, container: Some(container.to_owned()) }),
        }
    }
}
