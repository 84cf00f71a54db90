//! Splits XML. Each document begins with what it needs of the file around it: the encoding, the declarations of its
//! entities and attributes, and what its root element inherits.

use crate::neighbors::Neighbors;
use crate::position::{Origin, Position};
use crate::record::{Halt, Record, Take};
use crate::scanner::{Scanner, too_long};
use crate::split::doctype::name;
use crate::split::element_end::{ElementEnds, Ending, Markup, markup};
use crate::split::inherited::Scope;
use crate::split::path::{SplitPath, Walk};
use crate::split::prolog::Prolog;
use phoenixmldb_xdm::{ParseOptions, parse_xml};

/// The open elements, all of which are on the path.
#[derive(Clone)]
struct Context<'s> {
    walk: Walk<'s>,
    names: Vec<Vec<u8>>,
    scope: Scope,
    /// They had been closed, but more records have followed.
    is_reopened: bool,
}

struct Splitter<'s, 'a> {
    scanner: &'s mut Scanner<'a>,
    path: &'s SplitPath,
    prolog: Prolog<'s>,
    context: Context<'s>,
    /// The context of the last record, once an end tag has left it.
    left: Option<Context<'s>>,
    /// Where an element with the name of the root has begun since the last record, as if a dump had been restarted.
    second_root: Option<Position>,
    ends: ElementEnds,
}

impl<'s> Context<'s> {
    fn new(path: &'s SplitPath) -> Self {
        Self { walk: Walk::new(path), names: Vec::new(), scope: Scope::default(), is_reopened: false }
    }
}

fn shown(name: &[u8]) -> String {
    phoenixmldb_xdm::error::quoted(&String::from_utf8_lossy(name))
}

/// Whether the element with this start tag is in a namespace. The full parser reads the tag, because a declaration may
/// use entities. A malformed tag counts as a match, so that its document is reported rather than skipped.
fn is_in_namespace(prolog: &Prolog<'_>, scope: &Scope, tag: &[u8], uri: &str) -> bool {
    let content = tag.strip_suffix(b"/>").or_else(|| tag.strip_suffix(b">")).unwrap_or(tag);
    let empty = [content, b"/>"].concat();
    let element = scope.complete(prolog, &empty, empty.len());
    let text = prolog.document(&element, Origin::at(Position::START)).text;
    let tree = text.ok().and_then(|text| parse_xml(&text, &ParseOptions::default()).ok());
    // The element is the only child of the document node.
    tree.is_none_or(|tree| tree.names().get(tree.name_id(1)).is_some_and(|name| name.uri.as_str() == uri))
}

impl Splitter<'_, '_> {
    /// Continues behind the start tag that is the scanner's current record.
    fn element(&mut self, name: &[u8], start: Position, is_empty: bool, take: &mut Take<'_>) -> Result<(), Halt> {
        let is_named_like_root = self.context.names.first().is_some_and(|root| root == name);
        if is_named_like_root && self.context.is_reopened {
            self.context = Context::new(self.path);
        } else if self.context.names.is_empty()
            && self.ends.is_record_name(name)
            && let Some(left) = self.left.take_if(|left| left.names.first().is_some_and(|root| root != name))
        {
            // A stray end tag has closed the root, or records were appended to the file.
            self.context = Context { is_reopened: true, ..left };
        }
        let Self { scanner, prolog, context: Context { walk, names: open, scope, .. }, ends, .. } = self;
        let tag = scanner.text().ok_or_else(|| scanner.stop(&format!("the tag there is invalid: {}", too_long())))?;
        let tag_bytes = tag.len();
        let is_record = walk.open(&prolog.decoded(name), |uri| is_in_namespace(prolog, scope, tag, uri));
        if !is_record && !is_empty && walk.is_on_path() {
            scope.open(prolog, tag);
            open.push(name.to_vec());
            return Ok(());
        }
        let is_foreign_root = open.is_empty() && !walk.is_on_path();
        walk.close();
        if is_record {
            (self.left, self.second_root) = (None, None);
        } else if is_named_like_root {
            self.second_root.get_or_insert(start);
        }
        let ending = if is_empty { Ending::Closed } else { ends.skip(scanner, name, start, open, is_record) };
        match (ending, scanner.text()) {
            (Ending::Open, _) => {
                Err(scanner.stop(&format!("the element {} that begins there is not closed", shown(name))))
            }
            (Ending::Unclosed, _) => {
                take(scanner.rejection(&format!("it is not well-formed XML: {} is not closed", shown(name))))
            }
            (Ending::Closed, _) if is_foreign_root => take(scanner.rejection(&format!(
                "the root element {} does not match {}",
                shown(name),
                self.path.text()
            ))),
            (Ending::Closed, _) if !is_record => Ok(()),
            (Ending::Closed, None) => take(scanner.record()),
            (Ending::Closed, Some(text)) => {
                let element = scope.complete(prolog, text, tag_bytes);
                take(prolog.document(&element, Origin { start, added_bytes: element.len().saturating_sub(text.len()) }))
            }
        }
    }

    fn end_tag(&mut self, name: &[u8], take: &mut Take<'_>) -> Result<(), Halt> {
        let Some(depth) = self.context.names.iter().rposition(|open| open == name) else {
            let why =
                format!("the end tag of {} has no start tag, so the elements before it may be its parts", shown(name));
            return take(self.scanner.rejection(&why));
        };
        self.left.get_or_insert_with(|| self.context.clone());
        for _ in self.context.names.drain(depth..) {
            self.context.walk.close();
            self.context.scope.close();
        }
        self.context.is_reopened &= depth > 0;
        Ok(())
    }

    /// Reports a reference to an entity whose text could hold records.
    fn reference(&mut self, start: Position, take: &mut Take<'_>) -> Result<(), Halt> {
        self.scanner.advance();
        self.scanner.skip(|byte| !name(&[byte]).is_empty());
        let entity = self.prolog.decoded(self.scanner.text().and_then(|text| text.get(1..)).unwrap_or_default());
        if !self.prolog.may_have_elements(&entity) {
            return Ok(());
        }
        let why =
            format!("the entity &{entity}; stands between records, and is not split; expand it with xmllint --noent");
        take(Record { origin: Origin::at(start), text: Err(why) })
    }

    /// Reads one root element.
    fn split(&mut self, take: &mut Take<'_>) -> Result<(), Halt> {
        let mut name = Vec::new();
        loop {
            let next = self.scanner.find(|bytes| memchr::memchr2(b'<', b'&', bytes));
            let start = self.scanner.begin();
            match next {
                None if self.context.is_reopened => return Ok(()),
                None => {
                    let innermost = shown(self.context.names.last().map_or(&[][..], Vec::as_slice));
                    let restarted =
                        |at| Halt::Stopped(at, format!("the root element begins again, but {innermost} is not closed"));
                    let truncated = || self.scanner.stop(&format!("the file is truncated: {innermost} is not closed"));
                    return Err(self.second_root.map_or_else(truncated, restarted));
                }
                Some(b'&') => self.reference(start, take)?,
                Some(_) => match markup(self.scanner, &mut name) {
                    tag @ (Markup::StartTag | Markup::EmptyTag) => {
                        self.element(&name, start, tag == Markup::EmptyTag, take)?;
                    }
                    Markup::EndTag => self.end_tag(&name, take)?,
                    Markup::Unclosed => {
                        take(self.scanner.rejection("a comment, section or instruction is not closed"))?
                    }
                    Markup::Endless => return Err(self.scanner.stop("the markup that begins there is not closed")),
                    Markup::Declaration | Markup::Other => {}
                },
            }
            if self.context.names.is_empty() {
                return Ok(());
            }
        }
    }
}

/// Gives the elements at the path to `take`. `is_decoded`: the text is in UTF-8, whatever it declares.
pub(crate) fn records(
    scanner: &mut Scanner<'_>,
    is_decoded: bool,
    path: &SplitPath,
    neighbors: &Neighbors,
    take: &mut Take<'_>,
) -> Result<(), Halt> {
    let (prolog, context, ends) = (Prolog::new(neighbors), Context::new(path), ElementEnds::new(path.last_name()));
    let mut splitter = Splitter { scanner, path, prolog, context, left: None, second_root: None, ends };
    // A file may hold several concatenated documents, each with its own encoding and entities.
    while splitter.prolog.read(splitter.scanner, is_decoded)? {
        splitter.split(take)?;
    }
    splitter.scanner.check()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::malformed;

    /// The records, the reasons why there are none, and where reading has stopped.
    fn split_with(path: &str, text: &[u8], is_decoded: bool) -> Vec<String> {
        let mut all = Vec::new();
        let mut from = std::io::BufReader::with_capacity(7, text);
        let scanner = &mut Scanner::new(&mut from, Position::START);
        let ended = records(scanner, is_decoded, &path.parse().unwrap(), &Neighbors::default(), &mut |record| {
            let checked = record.text.and_then(|text| match parse_xml(&text, &ParseOptions::default()) {
                Ok(_) => Ok(String::from_utf8_lossy(&text).into_owned()),
                Err(error) => Err(malformed(&text, Some(record.origin), &error)),
            });
            all.push(checked.unwrap_or_else(|why| format!("line {}: {why}", record.origin.start.line)));
            Ok(())
        });
        if let Err(Halt::Stopped(at, why)) = ended {
            all.push(format!("stopped at {}:{}: {why}", at.line, at.column));
        }
        all
    }

    fn split(path: &str, text: &[u8]) -> Vec<String> {
        split_with(path, text, false)
    }

    #[test]
    fn a_prolog_may_have_brackets_in_its_comments_and_literals() {
        let odd = "<!-- < -> --><?p >?><!DOCTYPE a SYSTEM '[>' [<!-- ]> <' --><!ENTITY e \"]->'\"><?p ]>\"?>] >";
        assert_eq!(split("/a/b", format!("{odd}<a><b/></a>").as_bytes()), ["<!DOCTYPE b SYSTEM '[>'><b/>"]);
        assert_eq!(split("/a/b", b"<!-- a"), ["stopped at 1:1: the markup that begins there is not closed"]);
    }

    #[test]
    fn a_step_may_name_its_namespace() {
        let text = b"<!DOCTYPE r [<!ENTITY v 'http://v/'>]><r xmlns='u' xmlns:p='&v;'><e/><p:e/><e xmlns=''/></r>";
        for (path, count) in
            [("/r/e", 3), ("/*:r/*:e", 3), ("/r/p:e", 1), ("/Q{u}r/Q{http://v/}e", 1), ("/r/Q{u}e", 1), ("/r/Q{}e", 1)]
        {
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
        assert_eq!(split_with("/a/b", decoded.as_bytes(), true), ["<!DOCTYPE b [<!ENTITY e 'é'>]><b>&e;</b>"]);
    }

    #[test]
    fn a_path_matches_names_in_the_encoding_of_the_file() {
        let text = b"<?xml version='1.0' encoding='ISO-8859-1'?><b\xFCcher><buch/></b\xFCcher>";
        assert_eq!(split("/bücher/buch", text), ["<?xml version='1.0' encoding='ISO-8859-1'?><buch/>"]);
        assert_eq!(split("/bücher/buch", "<bücher><buch/></bücher>".as_bytes()), ["<buch/>"]);
    }

    #[test]
    fn a_broken_element_costs_only_itself() {
        for broken in [
            "<b><i>x</b>",
            "<b>x</i></b>",
            "<b>1 < 2</b>",
            "<b>x <y z</b>",
            "<b>A & B</b>",
            "<b><i>x</i>",
            "<b><i>cut",
            "<b>x</B>",
            "<b k='1>x</b>",
            "<b k='1' <i/></b>",
            "<b><!-- x</b>",
            "<b><![CDATA[x</b>",
            "b><i/></b>",
            "<title>x",
        ] {
            let good = "<b><b>nested</b><!-- <b> --></b>";
            let lines = ["<a>", good, broken, good, broken, "<b/>", "</a>"];
            let all = split("/a/b", lines.join("\n").as_bytes());
            assert!(all.len() == 5 && [&all[0], &all[2], &all[4]] == [good, good, "<b/>"], "{broken}: {all:#?}");
            assert!(all[1].starts_with("line 3: ") && all[3].starts_with("line 5: "), "{broken}: {all:#?}");
        }
    }

    #[test]
    fn any_number_of_unclosed_elements_is_survived() {
        let all = split("/a/*", format!("<a>{}</a>", "<b><i/></b>\n<b><i/>\n".repeat(20_000)).as_bytes());
        assert_eq!((all.len(), all.iter().filter(|text| *text == "<b><i/></b>").count()), (40_000, 20_000));
    }

    #[test]
    fn errors_have_their_position_in_the_file() {
        let all = split("/a/b", b"<?xml version='1.0'?>\n<a xmlns='u'><b>&x;</b>\n<b>\n  &y;</b></a>");
        assert!(all[0].ends_with("(line 2, column 20)") && all[1].ends_with("(line 4, column 6)"), "{all:#?}");
        let all = split("/a/b", b"<?xml version='1.0'?>\n<!DOCTYPE a [\n<!ATTLIST b\n<!ELEMENT b EMPTY>]><a><b/></a>");
        assert!(all.len() == 1 && all[0].starts_with("stopped at 2:1") && all[0].contains("line 4"), "{all:#?}");
    }

    #[test]
    fn reading_stops_where_no_further_record_can_be_found() {
        assert_eq!(split("/a/b", b"<a><b/>"), ["<b/>", "stopped at 1:8: the file is truncated: \"a\" is not closed"]);
        assert_eq!(split("/a/b", b"<a>\n<b>x"), ["stopped at 2:1: the element \"b\" that begins there is not closed"]);
    }

    #[test]
    fn no_record_outside_the_root_element_is_lost_silently() {
        let record = "<b xmlns=\"u\"/>";
        assert_eq!(split("/a/b", b"<a xmlns='u'><b/></a><b/><b/><a xmlns='u'><b/></a>"), [record; 4]);
        let all = split("/a/*", b"<a xmlns='u'><b/>\n<b></a></b>\n<b/></a>");
        assert!(
            all.len() == 4 && all[3] == record && all[1..3].iter().all(|why| why.starts_with("line 2: ")),
            "{all:#?}"
        );
        let all = split("/Q{}a/b", b"<a><b/></a>\n<A><b/></A>\n<a xmlns='u'><b/></a>");
        assert!(all.len() == 3 && all[1..].iter().all(|why| why.contains("does not match /Q{}a/b")), "{all:#?}");
        assert_eq!(
            split("/a/b", b"<a><b/>\n<a><b/></a>")[1],
            "stopped at 2:1: the root element begins again, but \"a\" is not closed"
        );
    }

    #[test]
    fn an_entity_with_records_is_reported() {
        let all = split("/a/b", b"<!DOCTYPE a [<!ENTITY more '<b/>'><!ENTITY t 'text'>]><a>&t;&more;</a>");
        assert!(all.len() == 1 && all[0].contains("&more; stands between records"), "{all:?}");
    }

    #[test]
    fn concatenated_documents_are_read_with_their_own_prologs() {
        let north = "<?xml version='1.0' encoding='ISO-8859-1'?><!DOCTYPE g [<!ENTITY o 'North'>]><g>&o;</g>";
        let south = "<?xml version='1.0'?><!DOCTYPE g [<!ENTITY o 'South'>]><g>&o;</g>";
        let file = format!("{north}\n{south}\n<g>&o;</g>\n<!-- end -->\n");
        assert_eq!(split("/g", file.as_bytes()), [north, south, south]);
        let all = split("/g", format!("<g>\n{south}").as_bytes());
        assert!(all.len() == 2 && all[0].contains("is not closed") && all[1] == south, "{all:?}");
    }

    #[test]
    fn endless_nesting_is_refused() {
        let refused = split("/feed/entry", "<a>".repeat(crate::limits::OPEN_ELEMENTS_MAX + 1).as_bytes());
        assert!(matches!(&refused[..], [why] if why.starts_with("stopped at 1:1")), "{refused:?}");
    }
}
