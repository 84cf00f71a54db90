//! Prints names, types and literals.

use super::printer::Printer;
use crate::context::{CODEPOINT_COLLATION, FN_NAMESPACE, StaticContext};
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::types::{ItemType, KindTest, NameTest, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, QName, Str};

/// Writes the characters that `is_special` accepts as character references. So are those that end a line, which a parser
/// would normalize.
pub(super) fn escaped(text: &str, is_special: impl Fn(char) -> bool) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match is_special(c) || matches!(c, '&' | '\r' | '\u{85}' | '\u{2028}') {
            true => out.push_str(&format!("&#{};", u32::from(c))),
            false => out.push(c),
        }
    }
    out
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", escaped(text, |c| c == '"'))
}

fn braced(uri: &str) -> String {
    format!("Q{{{}}}", escaped(uri, |c| matches!(c, '{' | '}')))
}

impl Printer<'_> {
    /// The namespace of a prefix at the current place. The empty prefix gives the default namespace of elements.
    pub(super) fn namespace(&self, prefix: &str) -> Option<&Str> {
        match self.direct_namespaces.iter().rev().find(|(declared, _)| declared == prefix) {
            Some((_, uri)) => Some(uri),
            None if prefix.is_empty() => Some(&self.declarations.context.default_element_namespace),
            None => self.prefixes.get(prefix),
        }
    }

    /// A name with its own prefix, which the prolog declares if it is free. `is_element` says whether the default
    /// namespace of elements applies.
    pub(super) fn lexical_name(&mut self, name: &QName, is_element: bool) -> Option<String> {
        if name.prefix.is_empty() && !is_element {
            return name.uri.is_empty().then(|| name.lexical());
        }
        if self.namespace(&name.prefix).is_none() {
            self.prefixes.insert(name.prefix.clone(), name.uri.clone());
        }
        (self.namespace(&name.prefix) == Some(&name.uri)).then(|| name.lexical())
    }

    /// A name whose prefix does not matter.
    pub(super) fn name(&mut self, name: &QName, is_element: bool) -> String {
        self.lexical_name(name, is_element).unwrap_or_else(|| format!("{}{}", braced(&name.uri), name.local))
    }

    pub(super) fn function_name(&mut self, uri: &str, local: &str) -> String {
        if uri == FN_NAMESPACE {
            return local.to_owned();
        }
        let prefix = self.prefixes.keys().find(|prefix| self.namespace(prefix).is_some_and(|bound| bound == uri));
        format!("{}{local}", prefix.map_or_else(|| braced(uri), |prefix| format!("{prefix}:")))
    }

    pub(super) fn type_name(&mut self, atomic: AtomicType) -> String {
        self.function_name(SCHEMA_NAMESPACE, atomic.local_name())
    }

    pub(super) fn name_test(&mut self, test: &NameTest, is_element: bool) -> String {
        match test {
            NameTest::Any => "*".to_owned(),
            NameTest::Name(name) => self.name(name, is_element),
            NameTest::Namespace(uri) => format!("{}*", braced(uri)),
            NameTest::Local(local) => format!("*:{local}"),
        }
    }

    pub(super) fn kind_test(&mut self, test: &KindTest) -> String {
        let mut named = |kind: &str, name: &NameTest, type_name: &Option<QName>| {
            let name = self.name_test(name, kind == "element");
            let type_name = type_name.as_ref().map(|name| format!(", {}", self.name(name, true))).unwrap_or_default();
            format!("{kind}({name}{type_name})")
        };
        match test {
            KindTest::Element(name, type_name) => named("element", name, type_name),
            KindTest::Attribute(name, type_name) => named("attribute", name, type_name),
            KindTest::Document(Some(element)) => format!("document-node({})", self.kind_test(element)),
            KindTest::Pi(Some(target)) => format!("processing-instruction({})", quoted(target)),
            other => other.to_string(),
        }
    }

    pub(super) fn sequence_type(&mut self, declared: &SequenceType) -> Option<String> {
        let mark = match declared.occurrence {
            Occurrence::Empty => return Some(declared.to_string()),
            Occurrence::One => "",
            Occurrence::Optional => "?",
            Occurrence::Any => "*",
            Occurrence::AtLeastOne => "+",
        };
        let item = match &declared.item {
            ItemType::Kind(test) => self.kind_test(test),
            ItemType::Atomic(atomic) => self.type_name(*atomic),
            ItemType::Map(key, value) => format!("map({}, {})", self.type_name(*key), self.sequence_type(value)?),
            ItemType::Array(member) => format!("array({})", self.sequence_type(member)?),
            ItemType::Function(signature) => {
                let params =
                    signature.params.iter().map(|param| self.sequence_type(param)).collect::<Option<Vec<_>>>()?;
                format!("(function({}) as {})", params.join(", "), self.sequence_type(&signature.result)?)
            }
            ItemType::Updating { .. } => return None,
            other @ (ItemType::Item | ItemType::AnyFunction | ItemType::AnyMap | ItemType::AnyArray) => {
                other.to_string()
            }
        };
        Some(item + mark)
    }

    /// Writes ` as T` if a type is declared.
    pub(super) fn declared_type(&mut self, declared: Option<&SequenceType>) -> Option<()> {
        if let Some(declared) = declared {
            let declared = self.sequence_type(declared)?;
            self.write(&format!(" as {declared}"));
        }
        Some(())
    }

    pub(super) fn literal(&mut self, value: &Atomic) -> Option<String> {
        let text = value.to_str();
        Some(match value {
            Atomic::String(text, AtomicType::String) => quoted(text),
            Atomic::Boolean(_) => format!("{text}()"),
            Atomic::Integer(_, AtomicType::Integer) if text.starts_with('-') => format!("({text})"),
            Atomic::Integer(_, AtomicType::Integer) => text.to_string(),
            Atomic::Decimal(_) if !text.starts_with('-') => {
                format!("{text}{}", if text.contains('.') { "" } else { ".0" })
            }
            Atomic::Double(number) if number.is_finite() && number.is_sign_positive() => format!("{number:e}"),
            Atomic::QName(_) | Atomic::Notation(_) => return None,
            other => format!("{}({})", self.type_name(other.type_of()), quoted(&text)),
        })
    }

    /// Checks that prefixes that are resolved at run time mean the same as in a static context.
    pub(super) fn has_namespaces_of(&self, context: &StaticContext) -> Option<()> {
        let same = |(prefix, uri): (&str, &Str)| self.namespace(prefix) == Some(uri);
        let prefixes = context.namespaces.iter().map(|(prefix, uri)| (prefix.as_str(), uri));
        prefixes.chain([("", &context.default_element_namespace)]).all(same).then_some(())
    }

    /// Checks that a comparison with or without a collation means the same in the fragment.
    pub(super) fn has_collation(&self, is_collated: bool) -> Option<()> {
        let is_default = self.declarations.context.default_collation != CODEPOINT_COLLATION;
        // A compiled collation does not tell which module has declared it.
        (is_collated == is_default && (!is_collated || self.declarations.span_shifts.len() == 1)).then_some(())
    }

    /// Writes the collation of a key, unless it is the codepoint collation by default.
    pub(super) fn collation(&mut self, uri: Option<&Str>) {
        if uri.is_some() || self.has_collation(false).is_none() {
            self.write(&format!(" collation {}", quoted(uri.map_or(CODEPOINT_COLLATION, |uri| uri.as_str()))));
        }
    }
}
