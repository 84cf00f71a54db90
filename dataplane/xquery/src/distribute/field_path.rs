//! Tells from the names of a node and its ancestors whether a downward path selects it, so that a text index can tell a
//! search's fields from its other nodes without the documents.

use super::nodes::name_test;
use crate::compile::plan::{Step, StepTest};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::{KindTest, NameTest};

/// Steps from the document node, each with its name test or, for `node()`, none.
#[derive(Debug)]
pub struct FieldPath(Vec<(Axis, Option<NameTest>)>);

/// How far a path gets at a node. Bit *n* stands for the result of the first *n* steps.
#[derive(Clone, Copy, Default, Debug)]
pub struct Progress {
    /// The results that include the node.
    node: u64,
    /// Those that include one of its ancestors.
    ancestors: u64,
}

impl FieldPath {
    /// `steps` go downward and have no predicates. `None`: one tests for more than a name, or they are too many.
    pub(super) fn new(steps: &[Step]) -> Option<Self> {
        let convert = |step: &Step| match step {
            Step::Axis { axis, test: StepTest::Kind(KindTest::Node), .. } => Some((*axis, None)),
            Step::Axis { axis, test, .. } => Some((*axis, Some(name_test(*axis, test)?.clone()))),
            Step::Each(_) | Step::Route(..) => None,
        };
        let steps: Vec<_> = steps.iter().map(convert).collect::<Option<_>>()?;
        (steps.len() < u64::BITS as usize).then_some(Self(steps))
    }

    /// The progress before any element, which only steps that stay in place can make.
    #[must_use]
    pub fn at_document(&self) -> Progress {
        let stays = |(axis, test): &&(Axis, Option<NameTest>)| {
            matches!(axis, Axis::SelfNode | Axis::DescendantOrSelf) && test.is_none()
        };
        Progress { node: u64::MAX >> (u64::BITS as usize - 1 - self.0.iter().take_while(stays).count()), ancestors: 0 }
    }

    /// The progress at an element or attribute, given that at its parent.
    #[must_use]
    pub fn at_child(&self, parent: Progress, name: &QName, is_attribute: bool) -> Progress {
        let ancestors = parent.ancestors | parent.node;
        let mut node: u64 = 0;
        for (place, (axis, test)) in self.0.iter().enumerate() {
            let contexts = match (axis, is_attribute) {
                (Axis::Child, false) | (Axis::Attribute, true) => parent.node,
                (Axis::Descendant, false) => ancestors,
                (Axis::DescendantOrSelf, false) => ancestors | node,
                (Axis::SelfNode | Axis::DescendantOrSelf, _) => node,
                _ => 0,
            };
            let passes = |test: &NameTest| is_attribute == (*axis == Axis::Attribute) && test.accepts(name);
            if contexts >> place & 1 == 1 && test.as_ref().is_none_or(passes) {
                node |= 2 << place;
            }
        }
        Progress { node, ancestors }
    }

    /// Whether the last step reaches the node.
    #[must_use]
    pub const fn selects(&self, progress: Progress) -> bool {
        progress.node >> self.0.len() & 1 == 1
    }
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;
    use crate::{DynamicContext, NoResolver};
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xdm::{Item, Node, NodeKind, ParseOptions, Sequence, parse_xml};
    use proptest::prelude::*;
    use std::sync::Arc;

    const DOCUMENT: &str =
        "<a b='' xmlns:p='u'><a><b a=''><a/><b/></b></a><b><p:a p:b=''><b><a b=''/></b></p:a></b></a>";

    proptest! {
        #[test]
        fn names_alone_select_the_nodes_that_the_path_does(
            steps in r"(/|//|/descendant::|/descendant-or-self::|/self::|/@)(a|b|\*|\*:a)((/|//|/self::|/@|//@)(a|b|\*:b)){0,3}",
        ) {
            let Some(search) = analyzed(&format!("ft:statistics($D{steps}, '{{0}}', 'x')")).text_search else { return Ok(()) };
            let path = search.field_path.as_ref().unwrap();
            let tree = parse_xml(DOCUMENT.as_bytes(), &ParseOptions::default()).unwrap();
            let mut progress = vec![path.at_document()];
            for row in 1..tree.len() {
                let parent = progress[tree.parent(row).unwrap() as usize];
                let name = tree.names().get(tree.name_id(row)).unwrap();
                progress.push(path.at_child(parent, name, tree.kind(row) == NodeKind::Attribute));
            }
            let mut runner = search.fields.runner(&DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver)));
            let fields = runner.run(Sequence::One(Item::Node(Node::root_of(&tree)))).unwrap();
            let expected: Vec<u32> = fields.iter().map(|field| field.as_node().unwrap().pre).collect();
            prop_assert_eq!(Vec::from_iter((0..tree.len()).filter(|row| path.selects(progress[*row as usize]))), expected);
        }
    }
}
