//! Who calls, and with which rights.

use crate::error::Denied;
use crate::permission::Permissions;
use crate::rights::{Rights, Verdict};
use crate::roles;
use phoenixmldb_types::Access;
use sha2::{Digest, Sha256};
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

/// Who has sent a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    /// The name of the user; `None` for callers who have not signed in.
    pub user: Option<String>,
    pub rights: Rights,
}

impl Caller {
    /// The node itself, and everybody while the cluster is open: may do everything.
    #[must_use]
    pub fn unrestricted() -> Arc<Self> {
        static ONE: LazyLock<Arc<Caller>> = LazyLock::new(|| Arc::new(Caller { user: None, rights: Rights::ALL }));
        ONE.clone()
    }

    /// An authenticated user, or an anonymous client for `None`, with the rights of their roles.
    #[must_use]
    pub fn of(access: &Access, user: Option<String>) -> Self {
        let anonymous = [roles::ANONYMOUS.to_owned()].into();
        let held = user.as_ref().map_or(Some(&anonymous), |user| access.users.get(user).map(|user| &user.roles));
        let rights = held.map(|held| roles::rights(access, held)).unwrap_or_default();
        Self { user, rights }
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

    /// As [`Caller::check_container`], for a container that is to be created: then nothing has to be hidden.
    pub fn check_container_right(&self, container: &str, needed: Permissions) -> Result<(), Denied> {
        match self.check_container(container, needed)? {
            true => Ok(()),
            false => Err(Denied { who: self.shown().to_owned(), needed, container: Some(container.to_owned()) }),
        }
    }
}
