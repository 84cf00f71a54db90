//! The bindings with which a query is compiled, and whether they suit the containers that it reads and writes.

use crate::query::namespaces::mentions::Mentions;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::Namespaces;
use phoenixmldb_xdm::{QName, Str};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The bindings of some containers, by container name.
pub(crate) type ContainerNamespaces = BTreeMap<String, Namespaces>;

/// The containers whose nodes a query has read.
#[derive(Default)]
pub(crate) struct ReadContainers {
    by_main_module: ContainerNamespaces,
    by_libraries: ContainerNamespaces,
}

impl ReadContainers {
    pub(super) const fn by(&mut self, is_library: bool) -> &mut ContainerNamespaces {
        if is_library { &mut self.by_libraries } else { &mut self.by_main_module }
    }
}

#[derive(Default, Debug)]
pub(crate) struct DefaultNamespaces {
    pub(crate) bindings: Vec<(Str, Str)>,
    /// Prefixes that the containers bind differently.
    ambiguous: Vec<String>,
    /// The containers that supply the bindings.
    containers: ContainerNamespaces,
    pub(super) mentions: Arc<Mentions>,
}

/// In a container without a default element namespace, unprefixed names have a meaning too.
fn uri_in<'a>(bound: &'a Namespaces, prefix: &str) -> Option<&'a str> {
    bound.get(prefix).map(String::as_str).or(prefix.is_empty().then_some(""))
}

/// `None` unless the containers that bind a prefix agree.
fn common_uri<'a>(containers: impl Iterator<Item = &'a Namespaces>, prefix: &str) -> Option<&'a str> {
    let mut uris = containers.filter_map(|bound| uri_in(bound, prefix));
    uris.next().filter(|first| uris.all(|uri| uri == *first))
}

fn ambiguity(message: String) -> CoordinatorError {
    CoordinatorError::Query { code: "XPST0081".to_owned(), message, place: None, module: None }
}

impl DefaultNamespaces {
    /// Error: XPST0081 if the query depends on a default element namespace on which the containers disagree.
    pub(super) fn merge(containers: ContainerNamespaces, mentions: Arc<Mentions>) -> Result<Self, CoordinatorError> {
        let mut bindings: Vec<(Str, Str)> = Vec::new();
        let mut ambiguous = Vec::new();
        for prefix in containers.values().flat_map(Namespaces::keys).collect::<BTreeSet<_>>() {
            match common_uri(containers.values(), prefix) {
                Some(uri) => bindings.push((prefix.as_str().into(), uri.into())),
                None if !prefix.is_empty() => {
                    // The empty URI also removes a predeclared binding, such as that of `math`.
                    bindings.push((prefix.as_str().into(), Str::default()));
                    ambiguous.push(prefix.clone());
                }
                None if mentions.tested.contains("") => {
                    let names = Vec::from_iter(containers.keys().map(String::as_str)).join(", ");
                    return Err(ambiguity(format!(
                        "element names without a prefix are ambiguous, because the containers {names} have different \
                         default element namespaces; use prefixes, or begin the query with: declare default element \
                         namespace \"URI\";"
                    )));
                }
                None => {}
            }
        }
        Ok(Self { bindings, ambiguous, containers, mentions })
    }

    fn uri(&self, prefix: &str) -> &str {
        self.bindings.iter().find(|(bound, _)| bound.as_str() == prefix).map_or("", |(_, uri)| uri.as_str())
    }

    /// Error: XPST0081 if a container binds a prefix differently than the query.
    pub(super) fn check_prefix(
        &self,
        prefix: &str,
        container: &str,
        bound: &Namespaces,
    ) -> Result<(), CoordinatorError> {
        let compiled = self.uri(prefix);
        let Some(uri) = uri_in(bound, prefix).filter(|uri| *uri != compiled) else { return Ok(()) };
        let describe = |uri: &str| if uri.is_empty() { "no namespace".to_owned() } else { format!("namespace {uri}") };
        Err(ambiguity(match prefix {
            "" => format!(
                "element names without a prefix are ambiguous, because they have {} in the query but {} in container \
                 {container}; use prefixes, or begin the query with: declare default element namespace \"{uri}\";",
                describe(compiled),
                describe(uri)
            ),
            _ => format!(
                "the prefix {prefix} is ambiguous, because the query and container {container} bind it differently; \
                 begin the query with: declare namespace {prefix} = \"{uri}\";"
            ),
        }))
    }

    /// Error: XPST0081 if the query would mean something else had it named these containers with literals.
    pub(super) fn check_reads(&self, read: &ReadContainers) -> Result<(), CoordinatorError> {
        // Containers that disagree leave constructed elements in no namespace.
        let all = || self.containers.values().chain(read.by_main_module.values());
        let changed = |prefix: &&Str| common_uri(all(), prefix).unwrap_or_default() != self.uri(prefix);
        for prefix in self.mentions.tested.iter().chain(self.mentions.constructed.iter().filter(changed)) {
            read.by_main_module.iter().try_for_each(|(name, bound)| self.check_prefix(prefix, name, bound))?;
        }
        // A library may return the nodes that it reads. It may still look up values in containers without bindings.
        for (name, bound) in &read.by_libraries {
            let mut tested = bound.keys().filter(|prefix| self.mentions.tested.contains(prefix.as_str()));
            tested.try_for_each(|prefix| self.check_prefix(prefix, name, bound))?;
        }
        Ok(())
    }

    /// Whether the name of a new or renamed element may have got its namespace from these bindings.
    pub(super) fn may_have_bound(&self, name: &QName) -> bool {
        (self.mentions.constructed.contains(&name.prefix) || self.mentions.renamed.contains(&name.prefix))
            && name.uri.as_str() == self.uri(&name.prefix)
    }

    /// Whether reading a container cannot make [`Self::check_reads`] fail.
    pub(crate) fn suit(&self, container: &str, bound: &Namespaces) -> bool {
        let mut used = self.mentions.tested.iter().chain(&self.mentions.constructed);
        self.containers.contains_key(container)
            || used.all(|prefix| self.check_prefix(prefix, container, bound).is_ok())
    }

    /// Lets one text be cached for several default containers.
    pub(crate) fn cache_key<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if self.bindings.is_empty() { text.into() } else { format!("{text}\0{:?}", self.bindings).into() }
    }

    /// Adds the likely reason to the error about an unbound prefix.
    pub(crate) fn explain(&self, mut error: CoordinatorError) -> CoordinatorError {
        if let CoordinatorError::Query { code, message, module: None, .. } = &mut error
            && code == "XPST0081"
            && !self.ambiguous.is_empty()
        {
            let prefixes = self.ambiguous.join(", ");
            message.push_str(&format!(
                "; the containers of the query bind {prefixes} differently, so use declare namespace"
            ));
        }
        error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a container. `a` and `c` agree, and `n` binds nothing.
    fn containers(names: &str) -> ContainerNamespaces {
        let of = |pairs: [(&str, &str); 2]| Namespaces::from(pairs.map(|(prefix, uri)| (prefix.into(), uri.into())));
        let bound = |name| match name {
            'a' | 'c' => of([("", "urn:a"), ("p", "urn:a")]),
            'b' => of([("p", "urn:b"), ("q", "urn:q")]),
            _ => Namespaces::new(),
        };
        names.chars().map(|name| (name.to_string(), bound(name))).collect()
    }

    fn merge(named: &str, query: &str) -> Result<DefaultNamespaces, CoordinatorError> {
        DefaultNamespaces::merge(containers(named), Arc::new(Mentions::of(query).unwrap()))
    }

    #[test]
    fn containers_that_disagree_bind_nothing() {
        let merged = merge("ab", "<x/>").unwrap();
        assert_eq!(merged.bindings, [(Str::from("p"), Str::default()), ("q".into(), "urn:q".into())]);
        for query in ["x", "element(x)", ". instance of document-node(element(x))", "x, <y xmlns=''/>"] {
            assert!(merge("ab", query).is_err(), "{query}");
            assert_eq!(merge("ac", query).unwrap().bindings.len(), 2);
        }
    }

    #[test]
    fn a_computed_container_name_never_changes_what_a_query_means() {
        for (named, computed, query, is_accepted) in [
            ("", "a", "x", false),
            ("a", "n", "x", false),
            ("a", "c", "x, p:x, <x/>", true),
            ("a", "b", "@p:*", false),
            ("a", "b", "declare namespace p = 'urn:p'; p:x", true),
            ("a", "n", "p:x", true),
            ("", "a", "typeswitch (.) case element(x) return 1 default return 2", false),
            ("", "a", "node-name() = xs:QName('x')", false),
            ("", "a", "*:x/@y, Q{}x, xs:QName('dbxml:x'), <x xmlns=''>{ x }</x>, element { node-name() } {}", true),
            ("", "a", "declare default element namespace ''; x, <x/>", true),
            ("", "a", "<x/>", false),
            ("a", "n", "element x {}", false),
            ("", "an", "<x/>", true),
        ] {
            let read = ReadContainers { by_main_module: containers(computed), ..ReadContainers::default() };
            assert_eq!(merge(named, query).unwrap().check_reads(&read).is_ok(), is_accepted, "{computed}: {query}");
        }
    }
}
