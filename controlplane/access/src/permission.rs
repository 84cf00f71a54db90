//! The permissions, and sets of them.

use std::fmt;

/// What a role can allow.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(u8)]
pub enum Permission {
    /// Read and list documents by their names, with their metadata.
    Get,
    /// Store and change documents.
    Put,
    Delete,
    /// Run queries over a container, and so read all of its documents.
    Query,
    /// Create and delete containers.
    Container,
    /// See nodes, events and metrics, and what others are doing.
    Monitor,
    /// Move, check and remove nodes; end what others have begun.
    Operate,
    /// Change users, roles, keys and what protects the cluster.
    Admin,
    /// Copy everything to a standby, including hidden documents and password hashes, and hand it the role of the primary.
    Replicate,
}

impl Permission {
    /// In the order in which people read them.
    pub const ALL: [Self; 9] = [
        Self::Get,
        Self::Put,
        Self::Delete,
        Self::Query,
        Self::Container,
        Self::Monitor,
        Self::Operate,
        Self::Admin,
        Self::Replicate,
    ];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Query => "query",
            Self::Container => "container",
            Self::Monitor => "monitor",
            Self::Operate => "operate",
            Self::Admin => "admin",
            Self::Replicate => "replicate",
        }
    }

    /// Finds a permission by its name, in any letter case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name().eq_ignore_ascii_case(name))
    }

    /// Whether it is about single containers. The others are about the whole cluster.
    #[must_use]
    pub const fn is_for_containers(self) -> bool {
        match self {
            Self::Get | Self::Put | Self::Delete | Self::Query | Self::Container => true,
            Self::Monitor | Self::Operate | Self::Admin | Self::Replicate => false,
        }
    }
}

/// A set of permissions.
#[derive(Clone, Copy, PartialEq, Eq, Default, Hash)]
pub struct Permissions(u16);

impl Permissions {
    pub const NONE: Self = Self(0);
    pub const ALL: Self = Self::of(&Permission::ALL);

    #[must_use]
    pub const fn of(permissions: &[Permission]) -> Self {
        let (mut set, mut at) = (0, 0);
        while at < permissions.len() {
            set |= 1 << permissions[at] as u8;
            at += 1;
        }
        Self(set)
    }

    #[must_use]
    pub const fn contains(self, others: Self) -> bool {
        self.0 & others.0 == others.0
    }

    #[must_use]
    pub const fn has(self, permission: Permission) -> bool {
        self.0 & (1 << permission as u8) != 0
    }

    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    #[must_use]
    pub const fn and(self, others: Self) -> Self {
        Self(self.0 | others.0)
    }

    #[must_use]
    pub const fn without(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }

    pub fn iter(self) -> impl Iterator<Item = Permission> {
        Permission::ALL.into_iter().filter(move |permission| self.has(*permission))
    }

    /// The permissions that are about single containers.
    #[must_use]
    pub fn for_containers(self) -> Self {
        self.iter().filter(|permission| permission.is_for_containers()).collect()
    }
}

impl FromIterator<Permission> for Permissions {
    fn from_iter<I: IntoIterator<Item = Permission>>(permissions: I) -> Self {
        permissions.into_iter().fold(Self::NONE, |set, permission| set.and(Self::of(&[permission])))
    }
}

/// `get,put`, or `*` for all of them.
impl fmt::Display for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::ALL {
            return f.write_str("*");
        }
        let names: Vec<&str> = self.iter().map(Permission::name).collect();
        f.write_str(&names.join(","))
    }
}

impl fmt::Debug for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}
