//! Keeps only some parts of a document while its events pass by.

use phoenixmldb_store::outline::{WantedNames, name_hash};
use phoenixmldb_xdm::{EventSink, QName, SinkError, TreeBuilder};
use phoenixmldb_xquery::distribute::projection::Parts;

/// What a reader of these parts needs of blocks, at the beginning of a document.
#[must_use]
pub fn wanted_names(parts: &Parts) -> WantedNames {
    let names = parts.places.iter().chain(&parts.contents).chain(&parts.attributes).map(name_hash).collect();
    WantedNames { names, contents: parts.contents.iter().map(name_hash).collect(), inside: 0 }
}

/// Passes on those events of one document that belong to the parts, without the document node.
pub struct Projecting<'a> {
    parts: &'a Parts,
    out: &'a mut TreeBuilder,
    /// The open elements outside of kept content. The first `opened` of them are in the projection.
    around: Vec<QName>,
    opened: usize,
    /// How many elements are open inside of kept content, the kept one included.
    inside: u32,
    /// Declarations on elements of `around` that are not in the projection yet, each behind the number of elements that were open.
    /// `None`: declarations are dropped.
    namespaces: Option<Vec<(usize, String, String)>>,
}

impl<'a> Projecting<'a> {
    /// For a reader of values.
    pub fn new(parts: &'a Parts, out: &'a mut TreeBuilder) -> Self {
        Self { parts, out, around: Vec::new(), opened: 0, inside: 0, namespaces: None }
    }

    /// For a reader that copies nodes or writes them out.
    pub(crate) fn with_namespaces(self) -> Self {
        Self { namespaces: Some(Vec::new()), ..self }
    }

    /// What a replica has to be told in [`WantedNames::inside`] for the next block.
    pub(crate) const fn inside(&self) -> u32 {
        self.inside
    }

    /// Begins the open elements that are not in the projection yet.
    fn open(&mut self) -> Result<(), SinkError> {
        let mut declared = self.namespaces.iter_mut().flat_map(|waiting| waiting.drain(..)).peekable();
        while let Some(name) = self.around.get(self.opened) {
            self.out.start_element(name)?;
            self.opened += 1;
            while let Some((_, prefix, uri)) = declared.next_if(|(open, ..)| *open == self.opened) {
                self.out.namespace(&prefix, &uri)?;
            }
        }
        Ok(())
    }
}

impl EventSink for Projecting<'_> {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.out.begin_json();
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        if self.inside > 0 || self.parts.contents.contains(name) {
            self.open()?;
            self.inside += 1;
            return self.out.start_element(name);
        }
        self.around.push(name.clone());
        if self.parts.places.contains(name) { self.open() } else { Ok(()) }
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        let Some(waiting) = &mut self.namespaces else { return Ok(()) };
        if self.opened == self.around.len() {
            return self.out.namespace(prefix, uri);
        }
        waiting.push((self.around.len(), prefix.to_owned(), uri.to_owned()));
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if self.inside == 0 && !self.parts.attributes.contains(name) {
            return Ok(());
        }
        self.open()?;
        self.out.attribute(name, value, false)
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        if self.inside > 0 {
            self.inside -= 1;
            return self.out.end_element();
        }
        self.around.pop();
        if let Some(waiting) = &mut self.namespaces {
            waiting.truncate(waiting.partition_point(|(open, ..)| *open <= self.around.len()));
        }
        if self.opened <= self.around.len() {
            return Ok(());
        }
        self.opened = self.around.len();
        self.out.end_element()
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if self.inside > 0 { self.out.text(text) } else { Ok(()) }
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        if self.inside > 0 { self.out.comment(text) } else { Ok(()) }
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        if self.inside > 0 { self.out.processing_instruction(target, data) } else { Ok(()) }
    }

    fn held_bytes(&self) -> usize {
        self.out.held_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::EncodedDocument;
    use phoenixmldb_store::encode::decode_block;
    use phoenixmldb_store::outline::Outline;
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
        let (mut tree, mut wanted) = (TreeBuilder::default(), wanted_names(parts));
        tree.start_document().unwrap();
        let mut projecting = Projecting::new(parts, &mut tree).with_namespaces();
        for block in &document.blocks {
            let outline = Outline::of(block).unwrap();
            decode_block(wanted.stand_in(&outline).unwrap_or(block), &mut projecting).unwrap();
            wanted.pass(&outline);
            assert_eq!(wanted.inside, projecting.inside());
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
