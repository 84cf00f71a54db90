//! The list of element names that users see. Each name is listed once, below the parent that is nearest to the root.

use crate::description::{Description, PathDescription};
use crate::order::{Sibling, in_document_order};
use crate::paths::Path;
use crate::prefixes::Prefixes;
use crate::summary::Structure;
use crate::vocabulary::{Element, Name, Nodes, Vocabulary};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Stands for the document node among the parents of a name.
const DOCUMENT: &str = "/";

/// Elements where the description begins.
struct Top {
    /// With its prefix. `None` for the document node.
    parent: Option<(Name, String)>,
    children: BTreeMap<Name, Nodes>,
}

/// Adds the elements that are `steps` below a path.
fn add_tops(path: Path, steps: usize, is_document: bool, vocabulary: &mut Vocabulary, tops: &mut Vec<Top>) {
    if steps > 1 {
        return path.elements.paths.into_iter().for_each(|child| add_tops(*child, steps - 1, false, vocabulary, tops));
    }
    let children = vocabulary.add_elements(path.elements).into_iter().collect();
    tops.push(Top { parent: (!is_document).then_some(((path.local, path.uri), path.prefix)), children });
}

fn ordered(members: &BTreeMap<Name, Nodes>) -> Vec<(&Name, &Nodes)> {
    in_document_order(members.iter().map(|(name, nodes)| Sibling {
        item: (name, nodes),
        local: &name.0,
        uri: &name.1,
        parents: nodes.repetition.parents,
        predecessors: &nodes.annex.predecessors,
    }))
}

/// The names with their depths: a preorder walk of the tree that a breadth-first search finds.
fn spanning_tree<'a>(
    roots: impl Iterator<Item = &'a Name>,
    children: &BTreeMap<&'a Name, Vec<(&'a Name, &'a Nodes)>>,
) -> Vec<(&'a Name, u32)> {
    let mut seen = BTreeSet::new();
    let mut roots = Vec::from_iter(roots.filter(|name| seen.insert(*name)));
    let mut queue = VecDeque::from(roots.clone());
    let mut below = BTreeMap::new();
    while let Some(name) = queue.pop_front() {
        let all = children.get(name).into_iter().flatten().map(|(child, _)| *child);
        let new = Vec::from_iter(all.filter(|child| seen.insert(*child)));
        queue.extend(&new);
        below.insert(name, new);
    }
    // Their parents have become a wildcard after they were omitted.
    roots.extend(children.keys().filter(|name| !seen.contains(*name)));
    let mut stack = Vec::from_iter(roots.into_iter().rev().map(|name| (name, 1)));
    let mut listed = Vec::new();
    while let Some((name, depth)) = stack.pop() {
        listed.push((name, depth));
        stack.extend(below.remove(name).into_iter().flatten().rev().map(|child| (child, depth + 1)));
    }
    listed
}

fn described((local, uri): &Name, nodes: &Nodes, is_partial: bool) -> PathDescription {
    PathDescription {
        has_estimated_count: is_partial,
        min_per_parent: nodes.repetition.least,
        max_per_parent: nodes.repetition.most,
        ..PathDescription::of_values(local, uri, &nodes.values, &nodes.annex)
    }
}

impl Structure {
    /// Describes the elements by name. `steps` is the length of the path to which the summary is restricted, if any.
    #[must_use]
    pub fn describe_names(self, namespaces: &BTreeMap<String, String>, steps: usize) -> Description {
        let Self { root, omitted: mut vocabulary, documents: counts, .. } = self;
        let documents = root.values.count();
        let mut tops = Vec::new();
        add_tops(root, steps, true, &mut vocabulary, &mut tops);
        let Vocabulary { elements, is_partial, .. } = &vocabulary;
        // A wildcard hides some of the elements of a name, but not their documents.
        let are_counts_exact = !is_partial && !elements.contains_key(&Name::default());
        let children = BTreeMap::from_iter(elements.iter().map(|(name, element)| (name, ordered(&element.children))));
        let roots = tops.iter().flat_map(|top| ordered(&top.children)).map(|(name, _)| name);
        let mut listed = spanning_tree(roots, &children);
        listed.retain(|(name, _)| elements.get(*name).is_some_and(|element| element.nodes.count > 0));

        let mut prefixes = Prefixes::new(namespaces);
        let spell = |(name, _): &(&Name, u32)| prefixes.step(&name.0, &name.1, &elements[*name].nodes.prefix, false);
        let spelled = BTreeMap::from_iter(listed.iter().map(|(name, _)| *name).zip(listed.iter().map(spell)));
        let spelled = |name: &Name| spelled.get(name).map_or("*", String::as_str).to_owned();
        let mut parents: BTreeMap<&Name, BTreeMap<String, u64>> = BTreeMap::new();
        let above = tops.iter().map(|top| {
            let parent = top.parent.as_ref().map(|((local, uri), prefix)| prefixes.step(local, uri, prefix, false));
            (parent.unwrap_or_else(|| DOCUMENT.to_owned()), &top.children)
        });
        for (parent, children) in above.chain(elements.iter().map(|(name, element)| (spelled(name), &element.children)))
        {
            for (child, nodes) in children {
                *parents.entry(child).or_default().entry(parent.clone()).or_default() += nodes.count;
            }
        }

        let mut paths = Vec::new();
        for (name, depth) in listed {
            let Element { nodes, attributes, .. } = &elements[name];
            let counted = counts.0.as_ref().and_then(|counts| counts.get(name)).copied();
            let having = counted.unwrap_or(documents).min(nodes.repetition.documents);
            let has_estimated_documents = counted.is_none() || !are_counts_exact;
            let mut parents = Vec::from_iter(parents.remove(name).unwrap_or_default());
            parents.sort_by_key(|(_, count)| Reverse(*count));
            let own = spelled(name);
            paths.push(PathDescription {
                path: format!("//{own}"),
                depth,
                documents: having,
                has_estimated_documents,
                parents,
                children: children[name].iter().map(|(child, nodes)| (spelled(child), nodes.count)).collect(),
                is_truncated: *is_partial,
                ..described(name, nodes, *is_partial)
            });
            paths.extend(ordered(attributes).into_iter().map(|(name, attribute)| PathDescription {
                path: format!("//{own}/{}", prefixes.step(&name.0, &name.1, &attribute.prefix, true)),
                is_attribute: true,
                depth: depth + 1,
                documents: having.min(attribute.repetition.documents),
                has_estimated_documents: has_estimated_documents || attribute.repetition.parents < nodes.count,
                min_per_parent: if attribute.repetition.parents < nodes.count { 0 } else { attribute.repetition.least },
                parents: vec![(own.clone(), attribute.count)],
                ..described(name, attribute, *is_partial)
            }));
        }
        Description { documents, namespaces: prefixes.used, paths }
    }
}
