//! What an element inherits from those around it: namespaces, language, base URI and the handling of whitespace.

use crate::split::doctype::name;
use crate::split::prolog::Prolog;
use oxiri::{Iri, IriRef};
use quick_xml::events::{BytesStart, Event};
use std::borrow::Cow;

const BASE: &[u8] = b"xml:base";

/// An attribute as it is written.
#[derive(Clone)]
struct Attribute {
    name: Vec<u8>,
    value: Vec<u8>,
}

/// The inherited attributes of each open element, from the root on.
#[derive(Clone, Default)]
pub(crate) struct Scope(Vec<Vec<Attribute>>);

fn is_inherited(attribute: &[u8]) -> bool {
    matches!(attribute, b"xmlns" | b"xml:lang" | b"xml:base" | b"xml:space") || attribute.starts_with(b"xmlns:")
}

fn start_tag(text: &[u8]) -> Option<BytesStart<'_>> {
    match quick_xml::Reader::from_reader(text).read_event() {
        Ok(Event::Start(tag) | Event::Empty(tag)) => Some(tag),
        Ok(_) | Err(_) => None,
    }
}

/// A default value in a form that is valid in the encoding of any file.
fn in_ascii(value: &str) -> Vec<u8> {
    let written = |c: char| if c.is_ascii() { c.to_string() } else { format!("&#{};", u32::from(c)) };
    value.chars().map(written).collect::<String>().into_bytes()
}

/// What the elements below inherit of an element's own attributes, and of those that the document type gives it.
fn passed_on(prolog: &Prolog<'_>, tag: &BytesStart<'_>) -> Vec<Attribute> {
    let mut attributes = tag.attributes();
    let own = attributes.with_checks(false).flatten().filter(|found| is_inherited(found.key.as_ref()));
    let mut all: Vec<Attribute> =
        own.map(|found| Attribute { name: found.key.as_ref().to_vec(), value: found.value.into_owned() }).collect();
    for (name, value) in prolog.attribute_defaults(tag.name().as_ref()) {
        if is_inherited(name.as_bytes()) && all.iter().all(|own| own.name != name.as_bytes()) {
            all.push(Attribute { name: name.into(), value: in_ascii(value) });
        }
    }
    all
}

impl Scope {
    fn innermost_first(&self) -> impl Iterator<Item = &Attribute> {
        self.0.iter().flatten().rev()
    }

    /// A base URI, seen from outside of the open elements. `None`: it is the same there.
    fn absolute_base(&self, own: &[u8]) -> Option<Vec<u8>> {
        let outer = self.innermost_first().find(|outer| outer.name == BASE)?;
        let (outer, own) = (std::str::from_utf8(&outer.value).ok()?, std::str::from_utf8(own).ok()?);
        let resolved = Iri::parse(outer).ok()?.resolve(&IriRef::parse(own).ok()?).ok()?.into_inner();
        (resolved != own).then(|| resolved.into_bytes())
    }

    pub(crate) fn open(&mut self, prolog: &Prolog<'_>, tag: &[u8]) {
        let mut attributes = start_tag(tag).map_or_else(Vec::new, |tag| passed_on(prolog, &tag));
        for base in attributes.iter_mut().filter(|attribute| attribute.name == BASE) {
            base.value = self.absolute_base(&base.value).unwrap_or_else(|| base.value.clone());
        }
        self.0.push(attributes);
    }

    pub(crate) fn close(&mut self) {
        self.0.pop();
    }

    /// An element, whose start tag has `tag_bytes`, with the attributes that it inherits.
    pub(crate) fn complete<'t>(&self, prolog: &Prolog<'_>, element: &'t [u8], tag_bytes: usize) -> Cow<'t, [u8]> {
        let tag = self.innermost_first().next().and_then(|_| start_tag(&element[..tag_bytes]));
        let Some(tag) = tag else { return Cow::Borrowed(element) };
        let (opening, mut rest) = element.split_at(1 + name(&element[1..]).len());
        let mut text = Vec::with_capacity(element.len() + 128);
        text.extend_from_slice(opening);
        let own = passed_on(prolog, &tag);
        let mut known: std::collections::HashSet<&[u8]> = own.iter().map(|own| own.name.as_slice()).collect();
        for outer in self.innermost_first().filter(|outer| known.insert(&outer.name)) {
            let quote: &[u8] = if outer.value.contains(&b'"') { b"'" } else { b"\"" };
            [b" ", outer.name.as_slice(), b"=", quote, &outer.value, quote]
                .into_iter()
                .for_each(|part| text.extend(part));
        }
        let mut attributes = tag.attributes();
        if let Some(base) = attributes.with_checks(false).flatten().find(|found| found.key.as_ref() == BASE)
            && let Some(absolute) = self.absolute_base(&base.value)
            && let Some((before, value)) =
                rest.split_at_checked(base.value.as_ptr().addr().wrapping_sub(rest.as_ptr().addr()))
        {
            text.extend([before, &absolute].concat());
            rest = value.get(base.value.len()..).unwrap_or_default();
        }
        text.extend_from_slice(rest);
        Cow::Owned(text)
    }
}
