//! The document type of a file that is split. Each document gets what it needs of it and no more: the entities that it
//! uses, the attributes of its elements, and what these declarations use in turn. A long list of entities is therefore not
//! stored with every document.

use crate::split::markup_end::End;
use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};

/// Indexes of declarations by the name that they are for.
type Places = HashMap<Vec<u8>, Vec<usize>>;

/// A document type that is well-formed.
#[derive(Default)]
pub(crate) struct Doctype {
    name: Vec<u8>,
    /// `PUBLIC "…" "…"` or `SYSTEM "…"`; empty without an external subset.
    external: Vec<u8>,
    /// In the order of the file.
    declarations: Vec<Vec<u8>>,
    entities: Places,
    /// Attribute lists, by the element.
    attributes: Places,
    /// What is called by a bare name: notations, and entities that are no XML.
    named: Places,
    /// What stands for declarations in other files, which nobody can choose from.
    unread: BTreeSet<usize>,
}

fn is_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_:-.".contains(&byte) || !byte.is_ascii()
}

/// The name that a text begins with.
#[must_use]
pub(crate) fn name(text: &[u8]) -> &[u8] {
    &text[..text.iter().position(|byte| !is_name(*byte)).unwrap_or(text.len())]
}

/// The parts of a declaration between white space. A quoted value is one part, with its quotes.
fn parts(declaration: &[u8]) -> Vec<&[u8]> {
    let (mut parts, mut rest) = (Vec::new(), declaration.strip_suffix(b">").unwrap_or(declaration).trim_ascii());
    while let Some(first) = rest.first() {
        let end = match first {
            b'"' | b'\'' => rest.iter().skip(1).position(|byte| byte == first).map(|end| end + 2),
            _ => rest.iter().position(|byte| byte.is_ascii_whitespace() || b"\"'".contains(byte)),
        };
        let (part, behind) = rest.split_at(end.unwrap_or(rest.len()));
        parts.push(part);
        rest = behind.trim_ascii_start();
    }
    parts
}

fn unquoted(part: &[u8]) -> Option<&[u8]> {
    matches!(part, [b'"' | b'\'', .., _]).then(|| &part[1..part.len() - 1])
}

/// Replaces references to ASCII characters, as a parser does when it reads the value of an entity. Other characters mean
/// the same in either form.
fn replaced(text: &[u8]) -> Cow<'_, [u8]> {
    let (mut out, mut rest) = (Vec::new(), text);
    while let Some(at) = rest.windows(2).position(|two| two == b"&#") {
        let (before, reference) = rest.split_at(at);
        let end = reference.iter().position(|byte| *byte == b';').unwrap_or(reference.len() - 1);
        let digits = std::str::from_utf8(&reference[2..end.max(2)]).unwrap_or_default();
        let code = digits.strip_prefix('x').map_or_else(|| digits.parse(), |hex| u8::from_str_radix(hex, 16));
        out.extend_from_slice(before);
        match code {
            Ok(byte) if byte.is_ascii() => out.push(byte),
            _ => out.extend_from_slice(&reference[..=end]),
        }
        rest = &reference[end + 1..];
    }
    if out.is_empty() {
        return Cow::Borrowed(text);
    }
    out.extend_from_slice(rest);
    Cow::Owned(out)
}

impl Doctype {
    /// Takes a declaration apart, from `<!DOCTYPE` to its `>`.
    #[must_use]
    pub(crate) fn new(text: &[u8]) -> Self {
        let text = text.strip_prefix(b"<!DOCTYPE").unwrap_or(text).trim_ascii_start();
        let mut doctype = Self { name: name(text).to_vec(), ..Self::default() };
        let mut quote = None;
        let subset = text.iter().position(|byte| {
            match (quote, byte) {
                (Some(open), byte) if open == *byte => quote = None,
                (None, b'"' | b'\'') => quote = Some(*byte),
                _ => {}
            }
            quote.is_none() && *byte == b'['
        });
        let external = &text[doctype.name.len()..subset.unwrap_or(text.len())];
        doctype.external = external.strip_suffix(b">").unwrap_or(external).trim_ascii().to_vec();
        if let (Some(from), Some(to)) = (subset, text.iter().rposition(|byte| *byte == b']')) {
            doctype.read(&text[from + 1..to], &mut HashMap::new());
        }
        doctype
    }

    /// Reads declarations. The parser has found them well-formed, so that nesting ends.
    fn read(&mut self, subset: &[u8], parameters: &mut HashMap<Vec<u8>, Option<Vec<u8>>>) {
        let mut rest = subset.trim_ascii_start();
        while !rest.is_empty() {
            let end = match rest.first() {
                Some(b'%') => rest.iter().position(|byte| *byte == b';').map(|end| end + 1),
                _ => End::default().of(rest),
            };
            let (declaration, behind) = rest.split_at(end.unwrap_or(rest.len()));
            if let Some(reference) = declaration.strip_prefix(b"%") {
                match parameters.get(name(reference)).cloned() {
                    Some(Some(text)) => self.read(&text, parameters),
                    Some(None) | None => {
                        self.unread.insert(self.declarations.len());
                        self.declarations.push(declaration.to_vec());
                    }
                }
            } else {
                self.declare(declaration, parameters);
            }
            rest = behind.trim_ascii_start();
        }
    }

    fn declare(&mut self, declaration: &[u8], parameters: &mut HashMap<Vec<u8>, Option<Vec<u8>>>) {
        let parts = parts(declaration);
        let place = self.declarations.len();
        let (places, name) = match parts[..] {
            [b"<!ENTITY", b"%", name, value, ..] => {
                let text = unquoted(value).map(|text| replaced(text).into_owned());
                if text.is_none() && !parameters.contains_key(name) {
                    self.unread.insert(place);
                    self.declarations.push(declaration.to_vec());
                }
                parameters.entry(name.to_vec()).or_insert(text);
                return;
            }
            [b"<!ENTITY", name, ..] if parts.contains(&&b"NDATA"[..]) => (&mut self.named, name),
            [b"<!NOTATION", name, ..] => (&mut self.named, name),
            [b"<!ENTITY", name, ..] => (&mut self.entities, name),
            [b"<!ATTLIST", name, ..] => (&mut self.attributes, name),
            // Comments, instructions, and what elements may contain: nobody reads documents by that.
            _ => return,
        };
        places.entry(name.to_vec()).or_default().push(place);
        self.declarations.push(declaration.to_vec());
    }

    /// The document type for a part of the file; empty if it needs none.
    #[must_use]
    pub(crate) fn of(&self, part: &[u8]) -> Vec<u8> {
        let mut needed = self.unread.clone();
        let mut texts = if self.declarations.is_empty() { Vec::new() } else { vec![Cow::Borrowed(part)] };
        while let Some(text) = texts.pop() {
            let uses = text.iter().enumerate().filter_map(|(at, byte)| match byte {
                b'&' => self.entities.get(name(&text[at + 1..])),
                b'<' => self.attributes.get(name(&text[at + 1..])),
                _ => None,
            });
            // A name may have many declarations and many uses. Its first declaration stands for all of them.
            let mut found: HashMap<_, _> = uses.map(|places| (places.first(), places)).collect();
            if !self.named.is_empty() {
                let words = text.split(|byte| !is_name(*byte));
                found.extend(words.filter_map(|word| self.named.get(word)).map(|places| (places.first(), places)));
            }
            for &place in found.into_values().flatten() {
                if needed.insert(place) {
                    texts.push(replaced(&self.declarations[place]));
                }
            }
        }
        // This one stands for the entities of HTML by its name.
        let is_html = self.external.is_empty() && self.name.eq_ignore_ascii_case(b"html");
        if needed.is_empty() && self.external.is_empty() && !is_html {
            return Vec::new();
        }
        let root = if is_html { &self.name[..] } else { name(part.strip_prefix(b"<").unwrap_or(part)) };
        let mut text = [b"<!DOCTYPE ", root].concat();
        if !self.external.is_empty() {
            text.extend([b" ", &self.external[..]].concat());
        }
        if !needed.is_empty() {
            text.extend(b" [");
            needed.iter().for_each(|place| text.extend(&self.declarations[*place]));
            text.push(b']');
        }
        text.push(b'>');
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(doctype: &str, part: &str) -> String {
        String::from_utf8(Doctype::new(doctype.as_bytes()).of(part.as_bytes())).unwrap()
    }

    #[test]
    fn a_part_gets_the_declarations_that_it_uses() {
        let entities: String = (0..100).map(|n| format!("<!ENTITY e{n} 'n{n}'>\n")).collect();
        let doctype = format!(
            "<!DOCTYPE feed SYSTEM 'feed[.dtd' [<!-- <!ENTITY e7 ''> -->{entities}<!ELEMENT b ANY><!ENTITY all '&e1;&#60;b>x&#60;/b>'>\
             <!ATTLIST b k CDATA '&e2;' i ID #IMPLIED><!ATTLIST c k CDATA '&e3;'>] >"
        );
        let with = |name: &str, declared: &str| format!("<!DOCTYPE {name} SYSTEM 'feed[.dtd'{declared}>");
        assert_eq!(of(&doctype, "<a>&amp;&lt;</a>"), with("a", ""));
        assert_eq!(of(&doctype, "<p:a>&e7;</p:a>"), with("p:a", " [<!ENTITY e7 'n7'>]"));
        let all = " [<!ENTITY e1 'n1'><!ENTITY e2 'n2'><!ENTITY all '&e1;&#60;b>x&#60;/b>'>\
                   <!ATTLIST b k CDATA '&e2;' i ID #IMPLIED>]";
        assert_eq!(of(&doctype, "<a>&all;</a>"), with("a", all));
        assert_eq!(of("<!DOCTYPE feed [<!ENTITY a ''>]>", "<a/>"), "");
        assert_eq!(of("<!DOCTYPE html>", "<p>&nbsp;</p>"), "<!DOCTYPE html>");
    }

    #[test]
    fn declarations_are_found_behind_parameter_entities() {
        let doctype = "<!DOCTYPE a [<!ENTITY % xx '&#37;zz;'><!ENTITY % zz '&#60;!ENTITY e \"&#38;#38;#233;\">'>%xx;\
                       <!ENTITY % out SYSTEM 'o.ent'>%out;<!ENTITY f 'f'>]>";
        assert_eq!(of(doctype, "<b/>"), "<!DOCTYPE b [<!ENTITY % out SYSTEM 'o.ent'>%out;]>");
        let with_e = "<!DOCTYPE b [<!ENTITY e \"&#38;#233;\"><!ENTITY % out SYSTEM 'o.ent'>%out;]>";
        assert_eq!(of(doctype, "<b>&e;</b>"), with_e);
    }

    #[test]
    fn pictures_stay() {
        let doctype = "<!DOCTYPE a [<!NOTATION gif SYSTEM 'g'><!NOTATION png SYSTEM 'p'><!ENTITY logo SYSTEM 'l.gif' \
                       NDATA gif><!ATTLIST a xmlns CDATA #FIXED 'urn:a' xmlns:p CDATA 'urn:p' k CDATA 'xmlns'>]>";
        let expected = "<!DOCTYPE i [<!NOTATION gif SYSTEM 'g'><!ENTITY logo SYSTEM 'l.gif' NDATA gif>]>";
        assert_eq!(of(doctype, "<i of='logo'/>"), expected);
    }
}
