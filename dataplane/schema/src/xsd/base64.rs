//! Removes the whitespace that XML Schema allows within `xs:base64Binary` values, and that the library rejects.

use crate::limits::{DIGITS_MAX, SCHEMA_DEPTH_MAX};
use phoenixmldb_xdm::QName;
use std::borrow::Cow;
use std::collections::HashSet;
use xsd_schema::SchemaSet;
use xsd_schema::arenas::ResolvedAttributeUse;
use xsd_schema::ids::{NameId, TypeKey};
use xsd_schema::parser::frames::AttributeUseResult;
use xsd_schema::types::XmlTypeCode;
use xsd_schema::validation::validate_simple_type;

/// Whether the values of a type are Base64.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Base64 {
    Never,
    Always,
    /// The type is a union, so it depends on the whole value.
    Possibly,
}

impl Base64 {
    pub(super) fn of(own: TypeKey, set: &SchemaSet) -> Self {
        let base = |key: &TypeKey| match *key {
            TypeKey::Simple(key) => set.arenas.simple_types[key].resolved_base_type,
            TypeKey::Complex(key) => {
                let complex = &set.arenas.complex_types[key];
                complex.resolved_simple_content_type.or(complex.resolved_base_type)
            }
        };
        for key in std::iter::successors(Some(own), base).take(SCHEMA_DEPTH_MAX).filter_map(|key| key.as_simple()) {
            if key == set.builtin_types().base64_binary {
                return Self::Always;
            }
            let members = &set.arenas.simple_types[key].resolved_member_types;
            if !members.is_empty() {
                let has_none = members.iter().all(|member| Self::of(*member, set) == Self::Never);
                return if has_none { Self::Never } else { Self::Possibly };
            }
        }
        Self::Never
    }
}

/// A complete value, without its whitespace if its type makes it Base64.
pub(super) fn unwrapped<'v>(value: &'v str, own: TypeKey, set: &SchemaSet) -> Cow<'v, str> {
    let joined = || value.split_ascii_whitespace().collect::<String>();
    let member = |text: &str| validate_simple_type(text, own, set).ok().map(|valid| valid.typed_value.type_code);
    let is_base64 = match Base64::of(own, set) {
        Base64::Never => false,
        Base64::Always => true,
        Base64::Possibly => {
            // Joining must not create a number that is too long to parse.
            let joined = joined();
            joined.split(|c: char| !c.is_ascii_digit()).all(|digits| digits.len() <= DIGITS_MAX)
                && member(value).is_none()
                && member(&joined) == Some(XmlTypeCode::Base64Binary)
        }
    };
    if is_base64 { joined().into() } else { value.into() }
}

/// The same for an attribute of an element of the type `owner`.
pub(super) fn unwrapped_attribute<'v>(
    name: &QName,
    value: &'v str,
    owner: Option<TypeKey>,
    set: &SchemaSet,
) -> Cow<'v, str> {
    let may_be_wrapped = value.bytes().any(|byte| byte.is_ascii_whitespace())
        && value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/= \t\r\n".contains(&byte));
    let own = may_be_wrapped.then(|| attribute_type(name, owner, set)).flatten();
    own.map_or(value.into(), |own| unwrapped(value, own, set))
}

/// The library reveals the type of an attribute only after it has validated the value.
fn attribute_type(name: &QName, mut owner: Option<TypeKey>, set: &SchemaSet) -> Option<TypeKey> {
    let local = set.name_table.get(&name.local)?;
    let namespace = if name.uri.is_empty() { None } else { Some(set.name_table.get(&name.uri)?) };
    let declared = |uses: &[AttributeUseResult], resolved: &[ResolvedAttributeUse], target: Option<NameId>| {
        let position = uses.iter().map(|each| &each.attribute).position(|each| {
            let form = each.form.as_deref();
            each.name == Some(local)
                && set.effective_local_attribute_namespace(each.target_namespace, form, each.source.as_ref(), target)
                    == namespace
        })?;
        resolved.get(position).map(|found| found.resolved_type)
    };
    let mut seen = HashSet::new();
    for _ in 0..SCHEMA_DEPTH_MAX {
        let Some(TypeKey::Complex(key)) = owner else { break };
        let complex = &set.arenas.complex_types[key];
        if let Some(found) = declared(&complex.attributes, &complex.resolved_attributes, complex.target_namespace) {
            return found;
        }
        let mut groups = complex.resolved_attribute_groups.clone();
        while let Some(key) = groups.pop() {
            let Some(group) = set.arenas.get_attribute_group(key).filter(|_| seen.insert(key)) else { continue };
            if let Some(found) = declared(&group.attributes, &group.resolved_attributes, group.target_namespace) {
                return found;
            }
            groups.extend(group.resolved_attribute_groups.iter().copied().chain(group.resolved_ref));
        }
        owner = complex.resolved_base_type;
    }
    // References and wildcards both lead to a global declaration.
    set.arenas.attributes[set.lookup_attribute(namespace, local)?].resolved_type
}
