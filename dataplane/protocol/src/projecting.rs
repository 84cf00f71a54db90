//! Builds a tree from only those parts of a document that a query reads.

use phoenixmldb_store::outline::{WantedNames, name_hash};
use phoenixmldb_store::projector::Kept;
use phoenixmldb_xdm::{EventSink, QName, SinkError, TreeBuilder};
use phoenixmldb_xquery::distribute::projection::Parts;

/// What a reader of these parts needs of blocks, at the beginning of an XML or a JSON document.
#[must_use]
pub fn wanted_names(parts: &Parts, is_json: bool) -> WantedNames {
    let contents = parts.contents_of(is_json);
    let names = parts.places.iter().chain(&contents).chain(&parts.attributes).map(name_hash).collect();
    WantedNames { names, contents: contents.iter().map(name_hash).collect(), inside: 0 }
}

/// What a reader of these parts keeps of the nodes with a name.
#[must_use]
pub fn kept_of(parts: &Parts, name: &QName) -> Kept {
    let content = parts.contents.contains(name);
    Kept {
        place: content || parts.places.contains(name),
        content,
        json_content: parts.conditions.contains(name),
        attribute: parts.attributes.contains(name),
    }
}

/// Adds the events of a document, without its document node, to a tree whose root is open.
pub struct Grafting<'a>(pub &'a mut TreeBuilder);

impl EventSink for Grafting<'_> {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.0.begin_json();
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.0.start_element(name)
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        self.0.namespace(prefix, uri)
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        self.0.attribute(name, value, false)
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.0.end_element()
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        self.0.text(text)
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        self.0.comment(text)
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        self.0.processing_instruction(target, data)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::EncodedDocument;
    use phoenixmldb_store::outline::Outline;
    use phoenixmldb_store::projector::Projector;
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xdm::serialize::{Parameters, sequence};
    use phoenixmldb_xdm::{Node, ParseOptions, Tree};
    use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, PlannedQuery, Query, Resolver};
    use proptest::prelude::*;
    use std::sync::Arc;

    struct OneDocument(Arc<Tree>);

    impl Resolver for OneDocument {
        fn document(&self, _: &str) -> phoenixmldb_xdm::error::Result<Node> {
            Ok(Node::root_of(&self.0))
        }
    }

    fn answer(query: &str, tree: Arc<Tree>) -> Result<String, String> {
        let context = DynamicContext::new(Moment::DEFAULT, Arc::new(OneDocument(tree)));
        let found = Query::compile(query, &Options::default(), &NoResolver).unwrap().run(&context);
        found.and_then(|found| sequence(&found, &Parameters::default())).map_err(|error| error.code.local.to_string())
    }

    /// The tree with these parts, made of stand-ins wherever they are allowed.
    fn projection(document: &EncodedDocument, parts: &Parts) -> Arc<Tree> {
        let (mut tree, mut wanted) = (TreeBuilder::default(), wanted_names(parts, false));
        tree.start_document().unwrap();
        let mut projector = Projector::new(|name| kept_of(parts, name)).with_namespaces();
        for block in &document.blocks {
            let outline = Outline::of(block).unwrap();
            projector.block(wanted.stand_in(&outline).unwrap_or(block), &mut Grafting(&mut tree)).unwrap();
            wanted.pass(&outline);
            assert_eq!(wanted.inside, projector.inside());
        }
        tree.end_document().unwrap();
        tree.finish()
    }

    const QUERIES: [&str; 20] = [
        "$D/*/*/b[1]",
        "$D//*[@k = 1]/local-name()",
        "$D//a/*[@k = 2]",
        "$D/*/*:a[not(c)]//c",
        "$D//a",
        "$D/r/a/b",
        "$D//a[2]/b[last()]",
        "($D//b)[3]",
        "$D//c/descendant::a[1]/@k/string()",
        "count($D//a), count($D//b//c), count($D//@k)",
        "$D//a[@k = 1][not(b)]/c",
        "<x>{$D//Q{u}a}</x>",
        "$D//b/*[1]",
        "$D//c/text()[1] ! string-length()",
        "$D//a/node()[last()]",
        "for $a in $D//a, $b in $D//b where $a << $b and $a/@k = $b/@k return count($a//c)",
        "for $a in $D//a order by count($a/b), $a/@k return string($a/@k)",
        "($D//a | $D//c)/@k/string()",
        "sum($D//c/@k), sum($D//c)",
        "subsequence($D//a except $D//b/a, 2, 2)/c",
    ];

    /// A block ends behind each long value: so also between the declarations and the attributes of one element.
    fn element() -> impl Strategy<Value = String> {
        let long = "x".repeat(phoenixmldb_store::limits::BLOCK_BYTES);
        let leaves =
            ["1", "<!--c-->", "<?p d?>", "<a/>", "<b k='1'/>", "<c>2</c>", "<d/>", &long, &long].map(str::to_owned);
        let declarations =
            ["", "", " xmlns='u'", " xmlns=''", " xmlns:p='v'", &format!(" xmlns:l='{long}' xmlns:q='w'")];
        let attributes = ["", " k='1'", " k='2'", &format!(" l='{long}' k='1'")].map(str::to_owned);
        let declarations = declarations.map(str::to_owned);
        prop::sample::select(leaves.to_vec()).prop_recursive(4, 40, 5, move |child| {
            let tag =
                ("[abcdd]", prop::sample::select(declarations.to_vec()), prop::sample::select(attributes.to_vec()));
            (tag, prop::collection::vec(child, 0..5)).prop_map(|((name, declarations, attributes), children)| {
                format!("<{name}{declarations}{attributes}>{}</{name}>", children.concat())
            })
        })
    }

    proptest! {
        #[test]
        fn the_parts_of_a_document_give_what_the_whole_gives(children in prop::collection::vec(element(), 1..5)) {
            let text = format!("<r>{}</r>", children.concat());
            let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
            let (whole, mut all) = (document.to_tree(None).unwrap(), Parts::default());
            for query in QUERIES.map(|query| query.replace("$D", "doc('c/d')")) {
                let planned = PlannedQuery::compile(&query, &Options::default(), &NoResolver).unwrap();
                let parts = Parts::clone(planned.document_parts().unwrap());
                all = all.with(&parts);
                prop_assert!(all.includes(&parts));
                let expected = answer(&query, whole.clone());
                for parts in [&parts, &all] {
                    prop_assert!(answer(&query, projection(&document, parts)) == expected, "{query} with {parts:?}");
                }
            }
        }
    }
}
