//! Start tags: attributes with their defaults, and names with their namespaces.

use super::{Known, OpenElement, Parser, send};
use crate::Str;
use crate::cursor::{Cursor, ParseError, line_ends, predefined};
use crate::document_types::AttributeType;
use crate::error::quoted;
use crate::limits;
use crate::names::{QName, XML_NAMESPACE, XMLNS_NAMESPACE, is_name_start, is_ncname, is_xml_char};
use hashbrown::HashSet;
use std::borrow::Cow;
use std::hash::Hash;

/// Whether a name is equal to one before it. Few names are compared one by one, many are collected in `many`.
fn is_repeated<'n, T: Clone + Eq + Hash + 'n>(
    mut before: impl ExactSizeIterator<Item = &'n T>,
    many: &mut HashSet<T>,
    name: &T,
) -> bool {
    if before.len() < limits::COMPARED_NAMES_MAX {
        return before.any(|other| other == name);
    }
    if many.is_empty() {
        many.extend(before.cloned());
    }
    !many.insert(name.clone())
}

/// An attribute as written: name, value, declared type.
pub(super) type Written<'t> = (Str, Cow<'t, str>, AttributeType);

impl Parser<'_> {
    pub(super) fn element_start(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        cursor.require("<")?;
        let name = self.known(cursor.name()?);
        let mut attributes: Vec<Written<'_>> = Vec::new();
        let mut many = HashSet::new();
        let empty = loop {
            let spaced = cursor.skip_space();
            if cursor.eat("/>") {
                break true;
            }
            if cursor.eat(">") {
                break false;
            }
            if !spaced {
                return Err(cursor.error(format!("expected whitespace, \">\" or \"/>\" in <{name}>")));
            }
            let attribute = self.known(cursor.name()?);
            cursor.skip_space();
            cursor.require("=")?;
            cursor.skip_space();
            let raw = cursor.quoted()?;
            if is_repeated(attributes.iter().map(|(name, ..)| name), &mut many, &attribute) {
                return Err(cursor.error(format!("duplicate attribute {attribute} in <{name}>")));
            }
            if attributes.len() >= limits::XML_ATTRIBUTES_MAX && !self.options.is_restored {
                let max = limits::XML_ATTRIBUTES_MAX;
                return Err(cursor.error(format!("<{name}> has more than {max} attributes")));
            }
            let kind = self.dtd.attribute_type(&name, &attribute);
            let value = self.attribute_value(cursor, raw, kind)?;
            attributes.push((attribute, value, kind));
        };
        self.add_defaults(cursor, &name, &mut attributes, &mut many)?;
        self.check_start_tag(cursor, &name, &attributes, empty)?;
        self.emit_start(cursor, &name, &attributes)?;
        if empty {
            let element = self.open.pop().expect("just begun");
            self.unbind(&element);
            send!(self, cursor, end_element());
        }
        Ok(())
    }

    fn add_defaults(
        &mut self,
        cursor: &Cursor<'_>,
        element: &str,
        attributes: &mut Vec<Written<'_>>,
        many: &mut HashSet<Str>,
    ) -> Result<(), ParseError> {
        let Some(declared) = self.dtd.attributes.get(element).cloned() else { return Ok(()) };
        let written = attributes.len();
        for (name, kind, default) in &declared.defaults {
            if !is_repeated(attributes[..written].iter().map(|(name, ..)| name), many, name) {
                let value = self.attribute_value(cursor, default, *kind)?.into_owned();
                self.defaults_bytes += name.len() + value.len();
                if self.defaults_bytes > limits::XML_DEFAULTS_BYTES_MAX {
                    let max = limits::XML_DEFAULTS_BYTES_MAX;
                    return Err(cursor.error(format!("default attribute values exceed the limit of {max} bytes")));
                }
                attributes.push((name.clone(), Cow::Owned(value), *kind));
            }
        }
        Ok(())
    }

    /// Binds namespaces, resolves names, and sends the element with its attributes.
    fn emit_start(&mut self, cursor: &Cursor<'_>, name: &Str, attributes: &[Written<'_>]) -> Result<(), ParseError> {
        let (bindings, scope) = (self.bindings.len(), self.scope);
        for (attribute, value, _) in attributes {
            let prefix = match attribute.as_str() {
                "xmlns" => "",
                other => match other.strip_prefix("xmlns:") {
                    Some(prefix) if is_ncname(prefix) => prefix,
                    Some(_) => return Err(cursor.error(format!("{attribute} does not declare a valid prefix"))),
                    None => continue,
                },
            };
            let refuse = |why: &str| Err(cursor.error(format!("{attribute}={}: {why}", quoted(value))));
            match (prefix, &**value) {
                ("xmlns", _) => return refuse("the prefix xmlns must not be declared"),
                ("xml", XML_NAMESPACE) => continue,
                ("xml", _) => return refuse("the prefix xml must not be bound to another namespace"),
                (_, XML_NAMESPACE | XMLNS_NAMESPACE) => {
                    return refuse("this namespace is reserved and must not be declared");
                }
                (prefix, "") if !prefix.is_empty() => return refuse("a prefix must not be undeclared"),
                _ => self.bindings.push((Str::from(prefix), Str::from(&**value))),
            }
        }
        for name in std::iter::once(name).chain(attributes.iter().map(|(attribute, ..)| attribute)) {
            if let Some((prefix, _)) = name.split_once(':')
                && let Some(uri) = self.dtd.namespace_of(prefix)
                && !self.bindings.iter().any(|(known, _)| known == prefix)
            {
                self.bindings.push((Str::from(prefix), Str::from(uri)));
            }
        }
        if self.bindings.len() > limits::XML_NAMESPACES_MAX {
            let max = limits::XML_NAMESPACES_MAX;
            return Err(cursor.error(format!("more than {max} namespace declarations are in scope for <{name}>")));
        }
        if self.bindings.len() > bindings {
            self.last_scope += 1;
            self.scope = self.last_scope;
        }
        let inherited = self.open.last().is_some_and(|open| open.preserve_space);
        let space = attributes.iter().find(|(attribute, ..)| attribute == "xml:space").map(|(_, value, _)| value);
        let preserve_space = space.map_or(inherited, |value| &**value == "preserve");
        self.open.push(OpenElement { name: name.clone(), bindings, scope, preserve_space });
        let element = self.resolve(cursor, name, true)?;
        send!(self, cursor, start_element(&element));
        for index in bindings..self.bindings.len() {
            let (prefix, uri) = self.bindings[index].clone();
            send!(self, cursor, namespace(&prefix, &uri));
        }
        let (mut seen, mut many): (Vec<QName>, _) = (Vec::new(), HashSet::new());
        for (attribute, value, kind) in attributes {
            if attribute == "xmlns" || attribute.starts_with("xmlns:") {
                continue;
            }
            let resolved = self.resolve(cursor, attribute, false)?;
            if !resolved.prefix.is_empty() {
                if is_repeated(seen.iter(), &mut many, &resolved) {
                    return Err(cursor.error(format!("duplicate attribute {resolved} in <{name}>")));
                }
                seen.push(resolved.clone());
            }
            if attribute == "xml:id" {
                // xml:id §4: white space is normalized as that of every ID.
                let id =
                    value.split([' ', '\t', '\n', '\r']).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
                send!(self, cursor, attribute(&resolved, &id, true));
                continue;
            }
            send!(self, cursor, attribute(&resolved, value, *kind == AttributeType::Id));
            if *kind == AttributeType::IdRefs {
                send!(self, cursor, refers_to_ids());
            }
        }
        Ok(())
    }

    /// The shared copy of a name, allocated when the name is new.
    fn known(&mut self, name: &str) -> Str {
        if let Some((known, _)) = self.names.get_key_value(name) {
            return known.clone();
        }
        let known = Str::from(name);
        let local = QName::local(known.clone());
        self.names.insert(known.clone(), Known { resolved: local.clone(), local, scope: 0 });
        known
    }

    /// Removes the namespace bindings of an element that has ended.
    pub(super) fn unbind(&mut self, element: &OpenElement) {
        self.bindings.truncate(element.bindings);
        self.scope = element.scope;
    }

    fn resolve(&mut self, cursor: &Cursor<'_>, name: &Str, is_element: bool) -> Result<QName, ParseError> {
        let known = self.names.get(name);
        if memchr::memchr(b':', name.as_bytes()).is_none() && (!is_element || self.bindings.len() == 1) {
            return Ok(known.map_or_else(|| QName::local(name.clone()), |known| known.local.clone()));
        }
        if let Some(known) = known.filter(|known| known.scope == self.scope) {
            return Ok(known.resolved.clone());
        }
        let resolved = self.look_up(cursor, name)?;
        if let Some(known) = self.names.get_mut(name) {
            known.resolved = resolved.clone();
            known.scope = self.scope;
        }
        Ok(resolved)
    }

    /// Resolves the name of an element, or a name with a prefix.
    fn look_up(&self, cursor: &Cursor<'_>, name: &str) -> Result<QName, ParseError> {
        let (prefix, local) = name.split_once(':').unwrap_or(("", name));
        let local_ok = local.chars().next().is_some_and(is_name_start) && !local.contains(':');
        if !local_ok || (prefix.is_empty() && name.starts_with(':')) {
            return Err(cursor.error(format!("{name:?} is not a valid qualified name")));
        }
        let bound = self.bindings.iter().rev().find(|(declared, _)| declared == prefix).map(|(_, uri)| uri.clone());
        match bound {
            Some(uri) => Ok(QName { prefix: Str::from(prefix), uri, local: Str::from(local) }),
            None if prefix.is_empty() => Ok(QName::local(local)),
            None => Err(self.dtd.undeclared(cursor, &format!("prefix {prefix:?} of {name:?} is not declared"))),
        }
    }

    /// Normalises an attribute value (XML 1.0 §3.3.3): replaces references, turns white space into blanks, and
    /// collapses it unless the type is CDATA.
    fn attribute_value<'t>(
        &mut self,
        cursor: &Cursor<'_>,
        raw: &'t str,
        kind: AttributeType,
    ) -> Result<Cow<'t, str>, ParseError> {
        let plain = |b: u8| b >= 0x20 && !matches!(b, b'<' | b'&' | 0xEF);
        if kind == AttributeType::Cdata && raw.bytes().all(plain) {
            return Ok(Cow::Borrowed(raw));
        }
        let mut value = String::with_capacity(raw.len());
        // The value and the entities in it that are being read, the innermost last: name, text and position.
        let mut stack: Vec<(String, String, usize)> = vec![(String::new(), line_ends(raw).into_owned(), 0)];
        while let Some((_, text, at)) = stack.last_mut() {
            let mut inner = Cursor { text, at: *at };
            let Some(c) = inner.next_char() else {
                stack.pop();
                continue;
            };
            match c {
                '<' => return Err(cursor.error("'<' is not allowed in an attribute value")),
                '\t' | '\n' | '\r' => value.push(' '),
                '&' if inner.eat("#") => {
                    value.push(inner.character_reference().map_err(|error| cursor.error(error.message))?);
                }
                '&' => {
                    let name = inner.entity_name().map_err(|error| cursor.error(error.message))?.to_owned();
                    *at = inner.at;
                    match predefined(&name) {
                        Some(c) => value.push(c),
                        None => {
                            let depth = stack.len() - 1;
                            let open: Vec<String> = stack.iter().map(|(entity, ..)| entity.clone()).collect();
                            let replacement = self.expand(cursor, &name, true, depth, |entity| {
                                open.iter().any(|other| other == entity)
                            })?;
                            stack.push((name, replacement, 0));
                        }
                    }
                    continue;
                }
                c if is_xml_char(c) => value.push(c),
                c => return Err(cursor.error(format!("U+{:04X} is not a valid XML character", u32::from(c)))),
            }
            *at = inner.at;
        }
        if kind != AttributeType::Cdata {
            value = value.split(' ').filter(|token| !token.is_empty()).collect::<Vec<_>>().join(" ");
        }
        Ok(Cow::Owned(value))
    }
}
