//! The bindings with which a query is compiled, and whether they suit the containers that it reads and writes.

use crate::namespaces::flow::{Reader, exposed_prefixes};
use crate::namespaces::mentions::Mentions;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::Namespaces;
use phoenixmldb_xdm::{QName, Str};
use phoenixmldb_xquery::syntax::parse_module;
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
    CoordinatorError::Query { code: "XPST0081".to_owned(), message, place: None, module: None, cause: None }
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

    /// Error: XPST0081 if the query tests the nodes of one of these containers with a prefix that it binds differently.
    /// `modules` are the texts of the query and its libraries, if known.
    pub(super) fn check_reads(&self, read: &ReadContainers, modules: Option<&[&str]>) -> Result<(), CoordinatorError> {
        for prefix in &self.mentions.exposed {
            read.by_main_module.iter().try_for_each(|(name, bound)| self.check_prefix(prefix, name, bound))?;
        }
        // Libraries may look up values in containers without bindings.
        let check_libraries = |prefixes: &BTreeSet<Str>| {
            read.by_libraries.iter().try_for_each(|(name, bound)| {
                let mut tested = bound.keys().filter(|prefix| prefixes.contains(prefix.as_str()));
                tested.try_for_each(|prefix| self.check_prefix(prefix, name, bound))
            })
        };
        // The libraries are parsed again only for the few queries that would otherwise fail.
        check_libraries(&self.mentions.tested).or_else(|error| {
            let parse = |text: &&str| parse_module(text, None).ok();
            let parsed: Vec<_> = modules.and_then(|texts| texts.iter().map(parse).collect()).ok_or(error)?;
            check_libraries(&self.mentions.undeclared(exposed_prefixes(&parsed, Reader::Libraries)))
        })
    }

    /// Whether the name of a new or renamed element may have got its namespace from these bindings.
    pub(super) fn may_have_bound(&self, name: &QName) -> bool {
        (self.mentions.constructed.contains(&name.prefix) || self.mentions.renamed.contains(&name.prefix))
            && name.uri.as_str() == self.uri(&name.prefix)
    }

    /// Whether reading a container cannot make [`Self::check_reads`] fail.
    pub(crate) fn suit(&self, container: &str, bound: &Namespaces) -> bool {
        let mut used = self.mentions.tested.iter().chain(&self.mentions.exposed);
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
    fn a_computed_container_name_never_changes_what_a_query_selects() {
        for (named, computed, step, is_accepted) in [
            ("", "a", "x", false),
            ("a", "n", "x", false),
            ("a", "c", "x, p:x, <x/>", true),
            ("a", "b", "@p:*", false),
            ("a", "b", "<x xmlns:p='urn:p'>{ p:x }</x>", true),
            ("a", "n", "p:x", true),
            ("", "a", "node-name() = xs:QName('x')", false),
            ("", "a", "*:x/@y, Q{}x, xs:QName('dbxml:x'), <x xmlns=''>{ x }</x>, element { node-name() } {}", true),
            ("", "a", "<x/>", true),
            ("a", "n", "element x {}", true),
        ] {
            let query = &format!("collection($c) ! ({step})");
            let read = ReadContainers { by_main_module: containers(computed), ..ReadContainers::default() };
            let checked = merge(named, query).unwrap().check_reads(&read, None);
            assert_eq!(checked.is_ok(), is_accepted, "{computed}: {query}");
        }
    }
}
