//! Name classes: the sets of names that an element or attribute pattern accepts.

use super::markup::Markup;
use crate::error::SchemaError;
use crate::findings::in_namespace;
use crate::limits::INHERITED_URI_BYTES_MAX;
use phoenixmldb_xdm::names::{XML_NAMESPACE, is_ncname};
use phoenixmldb_xdm::{QName, Str};

/// No document has this namespace.
const OTHER_NAMESPACE: &str = "\0";

/// A name, or a wildcard with its exceptions.
struct Member {
    /// A wildcard has an empty local name, and [`OTHER_NAMESPACE`] unless it has its own. It thus stands for those of its names
    /// that the schema does not mention.
    name: QName,
    except: NameClass,
}

#[derive(Default)]
pub(super) struct NameClass(Vec<Member>);

impl NameClass {
    /// A name without a prefix is in `namespace`.
    pub(super) fn of_name(at: &Markup, lexical: &str, namespace: Str) -> Result<Self, SchemaError> {
        let lexical = lexical.trim_ascii();
        if !lexical.splitn(2, ':').all(is_ncname) {
            return Err(at.element.invalid(format!("'{lexical}' is not a valid name")));
        }
        let (prefix, local) = lexical.split_once(':').unwrap_or(("", lexical));
        let uri = if prefix.is_empty() { Some(namespace) } else { at.namespace_of(prefix) };
        let uri = uri.ok_or_else(|| at.element.invalid(format!("the prefix {prefix} is not declared")))?;
        if uri.len() > INHERITED_URI_BYTES_MAX {
            let message = format!("the namespace of {lexical} is longer than {INHERITED_URI_BYTES_MAX} bytes");
            return Err(at.element.error(SchemaError::LIMIT, message));
        }
        Ok(Self(vec![Member { name: QName::new("", uri, local), except: Self::default() }]))
    }

    pub(super) fn read(at: &Markup) -> Result<Self, SchemaError> {
        let uri = match at.kind() {
            "name" => return Self::of_name(at, at.text()?, at.namespace.clone()),
            "choice" => return Self::of_children(at),
            "anyName" => OTHER_NAMESPACE.into(),
            "nsName" => at.namespace.clone(),
            _ => return Err(at.unexpected("<name>, <anyName>, <nsName> or <choice>")),
        };
        let except = match &at.children()?[..] {
            [except, rest @ ..] if except.kind() == "except" => {
                at.end(rest).and_then(|()| Self::of_children(except))?
            }
            rest => at.end(rest).map(|()| Self::default())?,
        };
        if except
            .0
            .iter()
            .any(|Member { name, .. }| name.uri == OTHER_NAMESPACE || name.local.is_empty() && uri != OTHER_NAMESPACE)
        {
            return Err(at.element.invalid("the exceptions of a wildcard must be narrower than the wildcard"));
        }
        Ok(Self(vec![Member { name: QName::new("", uri, ""), except }]))
    }

    fn of_children(at: &Markup) -> Result<Self, SchemaError> {
        let mut members = Vec::new();
        for child in at.children()? {
            members.extend(Self::read(&child)?.0);
        }
        if members.is_empty() {
            Err(at.element.invalid(format!("<{}> needs a name", at.kind())))
        } else {
            Ok(Self(members))
        }
    }

    /// Adds the work that it takes to `steps`.
    pub(super) fn contains(&self, name: &QName, steps: &mut u64) -> bool {
        *steps += self.0.len() as u64;
        self.0.iter().any(|Member { name: own, except }| match own.local.is_empty() {
            true => (own.uri == OTHER_NAMESPACE || own.uri == name.uri) && !except.contains(name, steps),
            false => own == name,
        })
    }

    pub(super) fn has_wildcard(&self) -> bool {
        self.0.iter().any(|member| member.name.local.is_empty())
    }

    /// A name for each set of names that the class does not tell apart.
    pub(super) fn representatives(&self) -> Vec<&QName> {
        self.0.iter().flat_map(|member| std::iter::once(&member.name).chain(member.except.representatives())).collect()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &QName> {
        self.0.iter().map(|member| &member.name)
    }
}

/// A member or a representative, as a message shows it.
pub(super) fn described(name: &QName) -> String {
    match (name.uri.as_str(), name.local.as_str()) {
        (OTHER_NAMESPACE, _) => "a name that a wildcard allows".to_owned(),
        (uri, "") => format!("a name {}", in_namespace(uri)),
        (XML_NAMESPACE, local) => format!("'xml:{local}'"),
        (_, local) => format!("'{local}'"),
    }
}
