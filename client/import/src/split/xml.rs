//! Splits XML. Each document begins with what it needs of the file around it: the encoding, the declarations of its
//! entities and attributes, and what its root element inherits: namespaces, language, base URI and white space.

use crate::limits::OPEN_ELEMENTS_BYTES_MAX;
use crate::split::doctype::is_inherited;
use crate::split::path::{SplitPath, Walk};
use crate::split::prolog::Prolog;
use crate::split::{Take, too_long};
use oxiri::{Iri, IriRef};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::{ParseOptions, parse_xml};
use quick_xml::events::{BytesStart, Event};
use std::io::{BufRead, Cursor, Error, Read, Result};
use std::ops::ControlFlow;

/// Refuses to read more than a document's length at once: the parser keeps a text or a tag in memory as a whole.
struct Bounded<'a> {
    from: &'a mut dyn BufRead,
    left: usize,
}

impl Read for Bounded<'_> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let bytes = self.fill_buf()?;
        let count = bytes.len().min(into.len());
        into[..count].copy_from_slice(&bytes[..count]);
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for Bounded<'_> {
    fn fill_buf(&mut self) -> Result<&[u8]> {
        if self.left == 0 { Err(Error::other(too_long())) } else { self.from.fill_buf() }
    }

    fn consume(&mut self, count: usize) {
        self.left = self.left.saturating_sub(count);
        self.from.consume(count);
    }
}

/// An attribute that holds for the elements below, too: how deep its element is, and how it is written.
struct Inherited {
    depth: usize,
    name: Vec<u8>,
    value: Vec<u8>,
}

const BASE: &[u8] = b"xml:base";

/// A base URI, seen from outside of the elements around it. `None`: it is the same there.
fn absolute_base(around: &[Inherited], own: &[u8]) -> Option<Vec<u8>> {
    let outer = around.iter().rev().find(|outer| outer.name == BASE)?;
    let (outer, own) = (std::str::from_utf8(&outer.value).ok()?, std::str::from_utf8(own).ok()?);
    let resolved = Iri::parse(outer).ok()?.resolve(&IriRef::parse(own).ok()?).ok()?.into_inner();
    (resolved != own).then(|| resolved.into_bytes())
}

/// What the elements below inherit of the element's own attributes, and of those that the document type gives it.
fn inherited(prolog: &Prolog, tag: &BytesStart<'_>, depth: usize) -> (Vec<Inherited>, Vec<Inherited>) {
    let mut attributes = tag.attributes();
    let inherited = attributes.with_checks(false).flatten().filter(|found| is_inherited(found.key.as_ref()));
    let own: Vec<Inherited> = inherited
        .map(|found| Inherited { depth, name: found.key.as_ref().to_vec(), value: found.value.into_owned() })
        .collect();
    let mut by_default =
        prolog.doctype.as_ref().map_or_else(Vec::new, |doctype| doctype.inherited(tag.name().as_ref()));
    by_default.retain(|(name, _)| own.iter().all(|own| own.name != *name));
    (own, by_default.into_iter().map(|(name, value)| Inherited { depth, name, value }).collect())
}

/// The attributes of a tag as they are written, with a base URI that does not need the elements around it.
fn attributes(tag: &BytesStart<'_>, around: &[Inherited]) -> Vec<u8> {
    let text: &[u8] = &tag[tag.name().as_ref().len()..];
    let mut all = tag.attributes();
    let base = all.with_checks(false).flatten().find(|found| found.key.as_ref() == BASE);
    let changed = base.and_then(|found| Some((absolute_base(around, &found.value)?, found.value)));
    let Some((base, value)) = changed else { return text.to_vec() };
    let from = value.as_ptr().addr().wrapping_sub(text.as_ptr().addr());
    match (text.get(..from), text.get(from.saturating_add(value.len())..)) {
        (Some(before), Some(behind)) => [before, &base, behind].concat(),
        _ => text.to_vec(),
    }
}

/// Begins a document with the tag of its root element, without the last bracket.
fn begin(prolog: &Prolog, tag: &BytesStart<'_>, around: &[Inherited]) -> Vec<u8> {
    let mut text = [b"<", tag.name().as_ref()].concat();
    let (own, by_default) = inherited(prolog, tag, 0);
    let mut known: Vec<&[u8]> = own.iter().chain(&by_default).map(|own| own.name.as_slice()).collect();
    for outer in around.iter().rev() {
        if !known.contains(&outer.name.as_slice()) {
            known.push(&outer.name);
            let quote: &[u8] = if outer.value.contains(&b'"') { b"'" } else { b"\"" };
            text.extend([b" ", outer.name.as_slice(), b"=", quote, &outer.value, quote].concat());
        }
    }
    text.extend(attributes(tag, around));
    text
}

/// Puts what a document needs of the file before its text. Error: it is too long.
fn end(prolog: &Prolog, text: &[u8]) -> std::result::Result<Vec<u8>, String> {
    let doctype = prolog.doctype.as_ref().map_or_else(Vec::new, |doctype| doctype.of(text));
    let whole = [&prolog.declaration, &doctype, text].concat();
    if whole.len() <= DOCUMENT_BYTES_MAX { Ok(whole) } else { Err(too_long()) }
}

/// Whether an element is in a namespace. The full parser reads its tag, because a declaration may use entities. A
/// malformed tag counts as a match, so that its document is reported rather than skipped.
fn is_in_namespace(prolog: &Prolog, tag: &BytesStart<'_>, around: &[Inherited], uri: &str) -> bool {
    let text = end(prolog, &[begin(prolog, tag, around), b"/>".to_vec()].concat());
    let tree = text.ok().and_then(|text| parse_xml(&text, &ParseOptions::default()).ok());
    // The element is the only child of the document node.
    tree.is_none_or(|tree| tree.names().get(tree.name_id(1)).is_some_and(|name| name.uri.as_str() == uri))
}

/// An event as it stands in the file.
fn written(event: &Event<'_>) -> Vec<u8> {
    let around: (&[u8], &[u8]) = match event {
        Event::Start(_) => (b"<", b">"),
        Event::End(_) => (b"</", b">"),
        Event::Empty(_) => (b"<", b"/>"),
        Event::Text(_) => (b"", b""),
        Event::CData(_) => (b"<![CDATA[", b"]]>"),
        Event::Comment(_) => (b"<!--", b"-->"),
        Event::PI(_) => (b"<?", b"?>"),
        Event::GeneralRef(_) => (b"&", b";"),
        Event::Decl(_) | Event::DocType(_) | Event::Eof => return Vec::new(),
    };
    [around.0, &**event, around.1].concat()
}

/// Gives the elements at the path to `take`. `is_decoded`: the text was in UTF-16, and is in UTF-8 now.
pub(crate) fn documents(
    from: &mut dyn BufRead,
    is_decoded: bool,
    path: &SplitPath,
    take: &mut Take<'_>,
) -> ControlFlow<()> {
    let (mut prolog, mut position) = (Prolog::default(), 0_u64);
    // A file may hold several concatenated documents, each with its own encoding and entities.
    loop {
        let mut bounded = Bounded { from: &mut *from, left: DOCUMENT_BYTES_MAX };
        let (next, root, before) = match Prolog::read(&mut bounded, is_decoded) {
            Ok(read) => read,
            Err(why) => return take(Err(why)),
        };
        if root.is_empty() {
            return ControlFlow::Continue(());
        }
        // Logs have one prolog for many root elements.
        if next.is_declared {
            prolog = next;
        }
        let mut text = Cursor::new(root).chain(&mut *from);
        match split_root(&mut text, &prolog, position + before, path, take)? {
            Some(behind) => position = behind,
            None => return ControlFlow::Continue(()),
        }
    }
}

/// Splits one root element, which `before` bytes of the file precede. Continues with the position behind the element, or
/// with `None` if the file cannot be read any further.
fn split_root(
    from: &mut dyn BufRead,
    prolog: &Prolog,
    before: u64,
    path: &SplitPath,
    take: &mut Take<'_>,
) -> ControlFlow<(), Option<u64>> {
    let mut reader = quick_xml::Reader::from_reader(Bounded { from, left: 0 });
    // A bare & is a fault of its document, and not of the whole file.
    reader.config_mut().allow_dangling_amp = true;
    let (mut around, mut walk) = (Vec::<Inherited>::new(), Walk::new(path));
    let mut buffer = Vec::new();
    // For each open element, the memory that it and its ancestors take here and in the parser.
    let mut open_bytes = Vec::<usize>::new();
    // The document that is being copied, and how deep its root element is.
    let mut copy: Option<(Vec<u8>, usize)> = None;
    loop {
        buffer.clear();
        reader.get_mut().left = DOCUMENT_BYTES_MAX;
        let event = match reader.read_event_into(&mut buffer) {
            Ok(event) => event,
            Err(error) => {
                take(Err(format!("{error}, at byte {}", before + reader.error_position())))?;
                return ControlFlow::Continue(None);
            }
        };
        let depth = walk.depth();
        let begins = match &event {
            Event::Start(tag) | Event::Empty(tag) => {
                walk.open(&prolog.decoded(tag.name().as_ref()), |uri| is_in_namespace(prolog, tag, &around, uri))
            }
            Event::Eof => {
                take(Err("the file ends before its last element is closed".to_owned()))?;
                return ControlFlow::Continue(None);
            }
            Event::End(_)
            | Event::Text(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::PI(_)
            | Event::GeneralRef(_)
            | Event::DocType(_)
            | Event::Decl(_) => false,
        };
        match (&mut copy, &event) {
            (Some((text, _)), event) if text.len() <= DOCUMENT_BYTES_MAX => text.extend(written(event)),
            (Some(_), _) => {}
            (None, Event::Start(tag)) if begins => {
                copy = Some(([begin(prolog, tag, &around), b">".to_vec()].concat(), depth));
            }
            (None, Event::Empty(tag)) if begins => {
                take(end(prolog, &[begin(prolog, tag, &around), b"/>".to_vec()].concat()))?;
            }
            (None, Event::Start(tag)) => {
                let (own, by_default) = inherited(prolog, tag, depth);
                for mut one in own.into_iter().chain(by_default) {
                    if one.name == BASE {
                        one.value = absolute_base(&around, &one.value).unwrap_or(one.value);
                    }
                    around.push(one);
                }
            }
            (None, _) => {}
        }
        if let Event::Start(tag) = &event {
            let own = around.iter().rev().take_while(|one| one.depth == depth);
            let passed_on: usize = own.map(|one| size_of::<Inherited>() + one.name.len() + one.value.len()).sum();
            open_bytes.truncate(depth);
            let bytes = open_bytes.last().copied().unwrap_or(0)
                + size_of::<Inherited>()
                + tag.name().as_ref().len()
                + passed_on;
            if bytes > OPEN_ELEMENTS_BYTES_MAX {
                take(Err(format!("elements are nested too deeply, at byte {}", before + reader.buffer_position())))?;
                return ControlFlow::Continue(None);
            }
            open_bytes.push(bytes);
        }
        if matches!(event, Event::End(_) | Event::Empty(_)) {
            walk.close();
            let depth = walk.depth();
            if copy.as_ref().is_some_and(|(_, root)| *root == depth) {
                let text = copy.take().map(|(text, _)| text).unwrap_or_default();
                take(end(prolog, &text))?;
            }
            if depth == 0 {
                return ControlFlow::Continue(Some(before + reader.buffer_position()));
            }
            around.retain(|outer| outer.depth < depth);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(path: &str, text: &[u8]) -> Vec<String> {
        let mut all = Vec::new();
        let ended = documents(&mut &*text, false, &path.parse().unwrap(), &mut |document| {
            if let Ok(text) = &document {
                parse_xml(text, &ParseOptions::default()).unwrap();
            }
            all.push(document.map_or_else(|why| why, |text| String::from_utf8_lossy(&text).into_owned()));
            ControlFlow::Continue(())
        });
        assert!(ended.is_continue());
        all
    }

    #[test]
    fn a_step_may_name_its_namespace() {
        let text = b"<!DOCTYPE r [<!ENTITY v 'http://v/'>]><r xmlns='u' xmlns:p='&v;'><e/><p:e/><e xmlns=''/></r>";
        for (path, count) in [
            ("/r/e", 3),
            ("/*:r/*:e", 3),
            ("/r/p:e", 1),
            ("/Q{u}r/Q{http://v/}e", 1),
            ("/r/Q{u}e", 1),
            ("/r/Q{}e", 1),
            ("/Q{}r/e", 0),
        ] {
            assert_eq!(split(path, text).len(), count, "{path}");
        }
    }

    #[test]
    fn elements_become_documents_with_all_that_they_need() {
        let feed = br#"<?xml version="1.0"?><!DOCTYPE feed [<!ENTITY co "Smith + Co">]>
            <feed xmlns="urn:a" xmlns:x='urn:"x"'><title/><entry x:n="1">&co;<![CDATA[<]]><!--c--></entry>
            <g xmlns:x="urn:y" xmlns:z="urn:z"><entry/></g><entry xmlns="urn:b"/><x:entry><entry/></x:entry></feed>"#;
        let start = r#"<?xml version="1.0"?>"#;
        let declared = r#"<!DOCTYPE entry [<!ENTITY co "Smith + Co">]>"#;
        let text = r#"<entry xmlns:x='urn:"x"' xmlns="urn:a" x:n="1">&co;<![CDATA[<]]><!--c--></entry>"#;
        let expected = [
            format!("{start}{declared}{text}"),
            format!(r#"{start}<entry xmlns:x='urn:"x"' xmlns="urn:b"/>"#),
            format!(r#"{start}<x:entry xmlns:x='urn:"x"' xmlns="urn:a"><entry/></x:entry>"#),
        ];
        assert_eq!(split("/feed/entry", feed), expected);
        let inner = split("/feed/g/entry", feed);
        assert_eq!(inner, [format!(r#"{start}<entry xmlns:z="urn:z" xmlns:x="urn:y" xmlns="urn:a"/>"#)]);
        assert_eq!(split("/feed", b"<feed><a/></feed>"), ["<feed><a/></feed>"]);
        assert_eq!(split("/feed/none", feed), [""; 0]);
    }

    #[test]
    fn documents_keep_the_language_and_the_base_uri_around_them() {
        let feed = br#"<feed xml:lang="de" xml:base="http://a.example/x/" id="f"><e/><e xml:lang="fr" b=" xml:base='y'" xml:base="y/"/>
            <g xml:base="z/" xml:space="preserve"><e xml:base='../'/></g><e xml:base="http://b.example/"/></feed>"#;
        let at_root = [
            r#"<e xml:base="http://a.example/x/" xml:lang="de"/>"#,
            r#"<e xml:lang="fr" b=" xml:base='y'" xml:base="http://a.example/x/y/"/>"#,
            r#"<e xml:lang="de" xml:base="http://b.example/"/>"#,
        ];
        assert_eq!(split("/feed/e", feed), at_root);
        let inner = r#"<e xml:space="preserve" xml:lang="de" xml:base='http://a.example/x/'/>"#;
        assert_eq!(split("/feed/g/e", feed), [inner]);
        assert_eq!(split("/a/b", b"<a xml:base='x/'><b xml:base='y/'/></a>"), ["<b xml:base='y/'/>"]);
    }

    #[test]
    fn a_document_type_is_divided_among_the_documents() {
        let list: String = (0..1000).map(|n| format!("<!ENTITY e{n} 'n{n}->'>")).collect();
        let entries: String = (0..1000).map(|n| format!("<entry>&e{n};</entry>")).collect();
        let given = "<!-- a < b --><!ATTLIST feed xmlns CDATA 'urn:a'><!ATTLIST entry xmlns:p CDATA 'urn:p'>";
        let documents =
            split("/feed/entry", format!("<!DOCTYPE feed [{given}{list}]><feed>{entries}</feed>").as_bytes());
        let attributes = "<!ATTLIST entry xmlns:p CDATA 'urn:p'>";
        assert_eq!(documents.len(), 1000);
        let last =
            format!("<!DOCTYPE entry [{attributes}<!ENTITY e999 'n999->'>]><entry xmlns=\"urn:a\">&e999;</entry>");
        assert_eq!(documents[999], last);
        let page = split("/html/body/p", b"<!DOCTYPE html><html><body><p>&nbsp;</p></body></html>");
        assert_eq!(page, ["<!DOCTYPE html><p>&nbsp;</p>"]);
        let all = split("/a/b", b"<!DOCTYPE a [<!ENTITY>]><a><b/><b/></a>");
        assert!(all.len() == 1 && all[0].contains("whitespace"), "one refusal for the file: {all:?}");
    }

    #[test]
    fn documents_stay_in_the_encoding_of_the_file() {
        let text = b"<?xml version='1.0' encoding='ISO-8859-1'?><a><b>\xE9</b></a>";
        assert_eq!(split("/a/b", text), ["<?xml version='1.0' encoding='ISO-8859-1'?><b>\u{FFFD}</b>"]);
        // What was in UTF-16 has become UTF-8, and declares nothing else any more.
        let decoded = "<?xml version='1.0' encoding='UTF-16'?><!DOCTYPE a [<!ENTITY e 'é'>]><a><b>&e;</b></a>";
        let ended = documents(&mut decoded.as_bytes(), true, &"/a/b".parse().unwrap(), &mut |document| {
            assert_eq!(document, Ok("<!DOCTYPE b [<!ENTITY e 'é'>]><b>&e;</b>".as_bytes().to_vec()));
            ControlFlow::Continue(())
        });
        assert!(ended.is_continue());
    }

    #[test]
    fn a_path_matches_names_in_the_encoding_of_the_file() {
        let text = b"<?xml version='1.0' encoding='ISO-8859-1'?><b\xFCcher><buch/></b\xFCcher>";
        assert_eq!(split("/bücher/buch", text), ["<?xml version='1.0' encoding='ISO-8859-1'?><buch/>"]);
        assert_eq!(split("/bücher/buch", "<bücher><buch/></bücher>".as_bytes()), ["<buch/>"]);
    }

    #[test]
    fn a_fault_ends_the_file_after_the_documents_before_it() {
        let all = split("/a/b", b"<a><b/><b></c></b></a>");
        assert!(all.len() == 2 && all[0] == "<b/>" && all[1].contains("at byte"), "{all:?}");
        let all = split("/a/b", b"<a><b/>");
        assert_eq!(all, ["<b/>", "the file ends before its last element is closed"]);
    }

    #[test]
    fn concatenated_documents_are_read_with_their_own_prologs() {
        let north = "<?xml version='1.0' encoding='ISO-8859-1'?><!DOCTYPE g [<!ENTITY o 'North'>]><g>&o;</g>";
        let south = "<?xml version='1.0'?><!DOCTYPE g [<!ENTITY o 'South'>]><g>&o;</g>";
        let file = format!("{north}\n{south}\n<g>&o;</g>\n<!-- end -->\n");
        assert_eq!(split("/g", file.as_bytes()), [north, south, south]);
        let all = split("/g", b"<g/>\n<g></h>");
        assert!(all.len() == 2 && all[1].ends_with("at byte 8"), "{all:?}");
    }

    #[test]
    fn endless_nesting_is_refused() {
        let text = format!("<{}>", "a".repeat(4_000)).repeat(34_000);
        let refused = split("/feed/entry", text.as_bytes());
        assert!(matches!(&refused[..], [why] if why.contains("nested too deeply")), "{refused:?}");
    }
}
