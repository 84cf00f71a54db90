//! What a role allows, and where: `put,query:orders*`, or `get:articles@embargo`.

use crate::error::AccessError;
use crate::permission::{Permission, Permissions};
use phoenixmldb_types::xquery_module::is_system_container;
use phoenixmldb_types::{ContainerName, Label};
use std::fmt;

/// Longest pattern of endpoints, in bytes: the names of an application and a function, of 128 bytes each, and more.
const CALL_PATTERN_BYTES_MAX: usize = 512;

/// The word that begins a grant on endpoints.
const CALL: &str = "call";

/// Which containers a grant is about. It goes by name: it also holds for a container that is deleted and made again.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Containers {
    All,
    Named(String),
    /// All whose names begin so.
    Beginning(String),
    /// None: the grant allows calling the endpoint of this name, or those whose names begin with what precedes a `*`.
    Endpoints(String),
}

/// Permissions on some containers, or on the whole cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Grant {
    permissions: Permissions,
    containers: Containers,
    /// The label of the documents that it covers. `None` covers every label.
    label: Option<Label>,
}

/// A name, or the beginning of names and a `*`. Error: no container can have such a name.
fn containers(text: &str) -> Option<Containers> {
    match text.strip_suffix('*') {
        Some("") => Some(Containers::All),
        // What a name can begin with is itself a name.
        Some(beginning) => {
            ContainerName::parse(beginning).ok().map(|beginning| Containers::Beginning(beginning.to_string()))
        }
        None => ContainerName::parse(text).ok().map(|name| Containers::Named(name.to_string())),
    }
}

impl Grant {
    /// Reads `PERMISSION[,PERMISSION][:PATTERN[@LABEL]]`. Blanks and the letter case of permissions and labels do not matter.
    pub fn parse(text: &str) -> Result<Self, AccessError> {
        let Some((plain, label)) = text.split_once('@') else { return Self::parse_plain(text) };
        let refused = |rule: &'static str| AccessError::Label { grant: text.trim().to_owned(), rule };
        let grant = Self::parse_plain(plain)?;
        if !plain.contains(':') || grant.is_for_endpoints() {
            return Err(refused("a label follows a container, as in get:articles@embargo"));
        }
        let label = match label.trim() {
            "*" => None,
            name => Some(Label::parse(name).ok().filter(|label| !label.is_none()).ok_or_else(|| {
                refused(
                    "a label is * or has up to 63 letters, digits, '.', '-' and '_', starting with a letter or digit",
                )
            })?),
        };
        let mut allowed = Permissions::ALL.for_containers();
        if label.is_some() {
            allowed = allowed.without(Permissions::of(&[Permission::Container]));
        }
        let is_wildcard = plain.trim_start().starts_with('*');
        if !is_wildcard && !allowed.contains(grant.permissions) {
            return Err(refused("only get, put, delete and query apply to a label, and container to @*"));
        }
        Ok(Self { permissions: if is_wildcard { allowed } else { grant.permissions }, label, ..grant })
    }

    fn parse_plain(text: &str) -> Result<Self, AccessError> {
        let (permissions, pattern) = match text.split_once(':') {
            Some((permissions, pattern)) => (permissions, Some(pattern.trim())),
            None => (text, None),
        };
        if permissions.split(',').any(|name| name.trim().eq_ignore_ascii_case(CALL)) {
            let pattern = pattern.unwrap_or("*");
            let is_name = |character: char| character.is_alphanumeric() || matches!(character, '.' | '-' | '_');
            let is_valid = !pattern.is_empty() && pattern.strip_suffix('*').unwrap_or(pattern).chars().all(is_name);
            if permissions.contains(',') || !is_valid || pattern.len() > CALL_PATTERN_BYTES_MAX {
                return Err(AccessError::Call(text.trim().to_owned()));
            }
            return Ok(Self {
                containers: Containers::Endpoints(pattern.to_owned()),
                ..Self::everywhere(Permissions::NONE)
            });
        }
        let mut set = Permissions::NONE;
        for name in permissions.split(',').map(str::trim) {
            let one = match name {
                "*" => Permissions::ALL,
                name => Permission::from_name(name).map(|one| Permissions::of(&[one])).ok_or_else(|| {
                    AccessError::UnknownPermission { name: name.to_owned(), grant: text.trim().to_owned() }
                })?,
            };
            set = set.and(one);
        }
        let Some(pattern) = pattern else { return Ok(Self::everywhere(set)) };
        let containers = containers(pattern).ok_or_else(|| AccessError::Pattern(pattern.to_owned()))?;
        if set == Permissions::ALL && containers != Containers::All {
            // Everything that there is to allow on a container.
            set = set.for_containers();
        }
        if let Some(wide) = set.iter().find(|one| !one.is_for_containers() && containers != Containers::All) {
            return Err(AccessError::WholeCluster { permission: wide.name(), pattern: pattern.to_owned() });
        }
        Ok(Self { containers, ..Self::everywhere(set) })
    }

    /// A grant on all containers, or on the whole cluster.
    #[must_use]
    pub const fn everywhere(permissions: Permissions) -> Self {
        Self { permissions, containers: Containers::All, label: Some(Label::NONE) }
    }

    #[must_use]
    pub fn permissions(&self) -> Permissions {
        self.permissions
    }

    /// Whether it covers the unlabeled documents of all containers.
    #[must_use]
    pub fn is_everywhere(&self) -> bool {
        self.containers == Containers::All && self.label.as_ref().is_none_or(Label::is_none)
    }

    /// The label that it covers; `None` for all of them.
    #[must_use]
    pub fn label(&self) -> Option<&Label> {
        self.label.as_ref()
    }

    /// Whether it has an `@`.
    #[must_use]
    pub fn names_labels(&self) -> bool {
        self.label != Some(Label::NONE)
    }

    /// Whether the grant is about the container of this name.
    #[must_use]
    pub fn fits(&self, container: &str) -> bool {
        // Stored code has no labels, and its caches ask only for a permission on the container.
        if self.label.as_ref().is_some_and(|label| !label.is_none()) && is_system_container(container) {
            return false;
        }
        match &self.containers {
            Containers::All => true,
            Containers::Named(name) => name == container,
            Containers::Beginning(beginning) => container.starts_with(beginning.as_str()),
            Containers::Endpoints(_) => false,
        }
    }

    /// Whether it is a `call` grant.
    #[must_use]
    pub fn is_for_endpoints(&self) -> bool {
        matches!(self.containers, Containers::Endpoints(_))
    }

    #[must_use]
    pub fn allows_call(&self, endpoint: &str) -> bool {
        let Containers::Endpoints(pattern) = &self.containers else { return false };
        pattern.strip_suffix('*').map_or(pattern == endpoint, |beginning| endpoint.starts_with(beginning))
    }
}

/// As [`Grant::parse`] reads it.
impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.containers {
            Containers::All if self.names_labels() => write!(f, "{}:*", self.permissions),
            Containers::All => write!(f, "{}", self.permissions),
            Containers::Named(name) => write!(f, "{}:{name}", self.permissions),
            Containers::Beginning(beginning) => write!(f, "{}:{beginning}*", self.permissions),
            Containers::Endpoints(pattern) => write!(f, "{CALL}:{pattern}"),
        }?;
        if self.names_labels() { write!(f, "@{}", self.label.as_ref().map_or("*", Label::as_str)) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_is_read_as_people_type_it() {
        for (typed, read) in [
            ("get", "get"),
            ("query,put:orders*", "put,query:orders*"),
            (" Put , GET : orders ", "get,put:orders"),
            ("get:*", "get"),
            ("*", "*"),
            ("*:orders*", "get,put,delete,query,container:orders*"),
            ("operate,monitor", "monitor,operate"),
            ("query, get: articles @ Embargo", "get,query:articles@embargo"),
            ("*:a*@x", "get,put,delete,query:a*@x"),
            ("*:*@*", "get,put,delete,query,container:*@*"),
            ("Call", "call:*"),
            ("call: shop.*", "call:shop.*"),
        ] {
            let grant = Grant::parse(typed).unwrap();
            assert_eq!(grant.to_string(), read, "{typed}");
            assert_eq!(Grant::parse(read).unwrap(), grant, "{typed}");
        }
    }

    #[test]
    fn a_wrong_grant_is_refused_with_its_reason() {
        for (typed, why) in [
            ("read:orders", "\"read\" in \"read:orders\" is not a permission"),
            ("", "\"\" in \"\" is not a permission"),
            ("get,:orders", "\"\" in \"get,:orders\" is not a permission"),
            ("get:", "\"\" is not a container name"),
            ("get:*orders", "\"*orders\" is not a container name"),
            ("get:or ders", "\"or ders\" is not a container name"),
            ("get,call:orders", "\"get,call:orders\" is not a valid grant on endpoints"),
            ("get@embargo", "\"get@embargo\" is not a valid grant: a label follows a container"),
            ("get:a@", "\"get:a@\" is not a valid grant: a label is *"),
            ("get:a@b,c", "\"get:a@b,c\" is not a valid grant: a label is *"),
            ("container:a@b", "\"container:a@b\" is not a valid grant: only get"),
            ("admin:*@*", "\"admin:*@*\" is not a valid grant: only get"),
            ("call:a*b", "\"call:a*b\" is not a valid grant on endpoints"),
            ("get,monitor:orders", "monitor applies to the whole cluster and cannot be limited to \"orders\""),
        ] {
            let error = Grant::parse(typed).unwrap_err();
            assert!(error.to_string().starts_with(why), "{typed}: {error}");
        }
    }

    #[test]
    fn a_pattern_fits_names_that_begin_with_it() {
        let grant = Grant::parse("get:orders*").unwrap();
        assert!(["orders", "orders-2026"].into_iter().all(|name| grant.fits(name)));
        assert!(["order", "Orders", "my-orders"].into_iter().all(|name| !grant.fits(name)));
        assert!(!Grant::parse("get:orders").unwrap().fits("orders-2026"));
    }
}
