//! What well-known document types declare in their external subsets: XHTML, MathML, DocBook and JATS. External subsets
//! are never read, but documents of these types rely on them all the time.

/// The type of an attribute, as far as it changes how the value is normalised or what it means.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AttributeType {
    Cdata,
    Id,
    /// `IDREF` and `IDREFS`: the IDs of one or more elements.
    IdRefs,
    /// All other types. Their white space is collapsed.
    Tokens,
}

/// Parts of public identifiers that identify these document types.
const PUBLIC_PARTS: [&str; 6] = ["DTD XHTML", "DTD MathML", "DocBook", "DTD JATS", "-//NLM//DTD", "DTD HTML"];

/// Parts of the names of files that declare these document types. They tell where there is no public identifier.
const FILE_PARTS: [&str; 6] = ["xhtml", "mathml", "docbook", "jats", "publishing", "archivearticle"];

/// Attributes that hold IDs of elements.
const REFERENCES: [&str; 5] = ["for", "headers", "linkend", "linkends", "rid"];

/// Prefixes that are bound without a declaration in the document.
const PREFIXES: [(&str, &str); 4] = [
    ("ali", "http://www.niso.org/schemas/ali/1.0/"),
    ("mml", "http://www.w3.org/1998/Math/MathML"),
    ("xlink", "http://www.w3.org/1999/xlink"),
    ("xsi", "http://www.w3.org/2001/XMLSchema-instance"),
];

/// The name of the file that a system identifier ends with, in small letters.
pub(crate) fn file_name(system: &str) -> String {
    system.rsplit(['/', '\\']).next().unwrap_or(system).to_ascii_lowercase()
}

/// Whether the external subset with these identifiers is one of these document types.
pub(crate) fn is_known(public: Option<&str>, system: &str) -> bool {
    match public {
        Some(public) => PUBLIC_PARTS.iter().any(|part| public.contains(part)),
        None => {
            let file = file_name(system);
            file.ends_with(".dtd") && FILE_PARTS.iter().any(|part| file.contains(part))
        }
    }
}

/// Whether the external subset is one of DITA. It has character entities, but its `id` attributes need not be unique.
pub(crate) fn is_dita(public: Option<&str>, system: &str) -> bool {
    const FILES: [&str; 8] = ["bookmap", "concept", "ditabase", "glossentry", "map", "reference", "task", "topic"];
    match public {
        Some(public) => public.contains("//DTD DITA"),
        None => file_name(system).strip_suffix(".dtd").is_some_and(|file| FILES.contains(&file)),
    }
}

/// The type of an attribute in these document types.
pub(crate) fn attribute_type(attribute: &str) -> AttributeType {
    match attribute {
        "id" => AttributeType::Id,
        other if REFERENCES.contains(&other) => AttributeType::IdRefs,
        _ => AttributeType::Cdata,
    }
}

/// The namespace of a prefix in these document types.
pub(crate) fn namespace_of(prefix: &str) -> Option<&'static str> {
    PREFIXES.iter().find(|(known, _)| *known == prefix).map(|(_, uri)| *uri)
}

#[cfg(test)]
mod tests {
    use super::is_known;
    use crate::serialize::xml::to_xml;
    use crate::{Node, ParseOptions, parse_xml};

    #[test]
    fn document_types_are_known_by_either_identifier() {
        for public in [
            "-//W3C//DTD XHTML 1.0 Strict//EN",
            "-//W3C//DTD XHTML 1.1 plus MathML 2.0//EN",
            "-//W3C//DTD MathML 3.0//EN",
            "-//OASIS//DTD DocBook XML V4.5//EN",
            "-//NLM//DTD JATS (Z39.96) Journal Publishing DTD v1.1d3 20150301//EN",
            "-//NLM//DTD Journal Publishing DTD v2.3 20070202//EN",
        ] {
            assert!(is_known(Some(public), ""), "{public}");
        }
        assert!(!is_known(Some("-//Apple//DTD PLIST 1.0//EN"), "xhtml.dtd"));
        for file in [
            "xhtml1-strict.dtd",
            "http://www.oasis-open.org/docbook/xml/4.5/docbookx.dtd",
            "JATS-journalpublishing1.dtd",
            r"C:\dtd\archivearticle3.dtd",
        ] {
            assert!(is_known(None, file), "{file}");
        }
        for file in ["book.dtd", "jats.ent", "isolated.dtd", ""] {
            assert!(!is_known(None, file), "{file}");
        }
    }

    #[test]
    fn ids_and_prefixes_need_no_declaration_in_known_types() {
        let article = "<article><xref rid='b1'/><ref id='b1'><ext-link xlink:href='u'/></ref></article>";
        let document = |doctype: &str| parse_xml(format!("{doctype}{article}").as_bytes(), &ParseOptions::default());
        let tree = document("<!DOCTYPE article SYSTEM 'JATS-archivearticle1.dtd'>").unwrap();
        assert_eq!((tree.columns.ids.len(), tree.idrefs().len()), (1, 1));
        let written = to_xml(&Node::root_of(&tree));
        assert!(
            written.contains("<ext-link xmlns:xlink=\"http://www.w3.org/1999/xlink\" xlink:href=\"u\"/>"),
            "{written}"
        );
        let refused = document("<!DOCTYPE article SYSTEM 'article.dtd'>").unwrap_err();
        assert!(refused.needs_other_files && refused.message.contains("prefix \"xlink\""), "{refused}");
        assert!(!document("").unwrap_err().needs_other_files);
    }

    #[test]
    fn an_external_entity_is_no_fault_of_the_text() {
        let text = "<!DOCTYPE a [<!ENTITY c SYSTEM 'c.xml'>]><a>&c;</a>";
        let refused = parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap_err();
        assert!(refused.needs_other_files && refused.message.contains("c.xml"), "{refused}");
    }
}
