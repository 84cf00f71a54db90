//! What all grants of a caller together allow.

use crate::grant::Grant;
use crate::permission::{Permission, Permissions};
use phoenixmldb_types::{Label, Labels};
use std::collections::BTreeMap;

/// What a caller may do with a container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    Allowed,
    /// There is no grant on the container: to this caller it does not exist.
    Hidden,
    /// The caller may do other things with the container, and lacks these permissions.
    Lacks(Permissions),
}

/// The rights of a caller.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rights {
    /// On all containers, and on the whole cluster.
    everywhere: Permissions,
    some: Vec<Grant>,
}

impl Rights {
    pub const ALL: Self = Self { everywhere: Permissions::ALL, some: Vec::new() };

    #[must_use]
    pub fn of(grants: impl IntoIterator<Item = Grant>) -> Self {
        let mut rights = Self::default();
        for grant in grants {
            if grant.is_everywhere() {
                rights.everywhere = rights.everywhere.and(grant.permissions());
            }
            if (!grant.is_everywhere() || grant.names_labels()) && !rights.some.contains(&grant) {
                rights.some.push(grant);
            }
        }
        rights
    }

    /// Whether the caller has these permissions on the whole cluster, and on the unlabeled documents of all containers.
    #[must_use]
    pub fn has(&self, needed: Permissions) -> bool {
        self.everywhere.contains(needed)
    }

    /// Whether no container is hidden from the caller.
    #[must_use]
    pub fn sees_all_containers(&self) -> bool {
        !self.everywhere.for_containers().is_empty()
    }

    /// The labels of the documents on which the caller has all these permissions; without any, on which it has some. An
    /// administrator could grant itself every label.
    #[must_use]
    pub fn labels(&self, container: &str, needed: Permissions) -> Labels {
        let is_enough = |has: Permissions| !has.is_empty() && has.contains(needed);
        let fitting = || self.some.iter().filter(|grant| grant.fits(container));
        let granted = |label: Option<&Label>, others: Permissions| {
            fitting().filter(|grant| grant.label() == label).fold(others, |all, grant| all.and(grant.permissions()))
        };
        let on_all =
            if self.everywhere.has(Permission::Admin) { self.on(container) } else { granted(None, Permissions::NONE) };
        if is_enough(on_all) {
            return Labels::All;
        }
        let has_unlabeled = is_enough(granted(Some(&Label::NONE), on_all.and(self.everywhere.for_containers())));
        let mut named = BTreeMap::<&Label, Permissions>::new();
        for (label, grant) in fitting().filter_map(|grant| Some((grant.label().filter(|it| !it.is_none())?, grant))) {
            let has = named.entry(label).or_insert(on_all);
            *has = has.and(grant.permissions());
        }
        if has_unlabeled && named.is_empty() {
            return Labels::Unlabeled;
        }
        let named = named.into_iter().filter(|(_, has)| is_enough(*has)).map(|(label, _)| label.clone());
        named.chain(has_unlabeled.then_some(Label::NONE)).collect()
    }

    /// The permissions on some documents of the container of this name, whether there is one or not.
    #[must_use]
    pub fn on(&self, container: &str) -> Permissions {
        let some = self.some.iter().filter(|grant| grant.fits(container));
        some.fold(self.everywhere.for_containers(), |all, grant| all.and(grant.permissions()))
    }

    /// Whether the caller may do with a container what needs these permissions. Without any: whether it sees the
    /// container.
    #[must_use]
    pub fn check(&self, container: &str, needed: Permissions) -> Verdict {
        let has = self.on(container);
        match needed.without(has) {
            _ if has.is_empty() => Verdict::Hidden,
            Permissions::NONE => Verdict::Allowed,
            lacks => Verdict::Lacks(lacks),
        }
    }

    /// Whether the caller may call an endpoint that has a role. An administrator could grant that to anybody.
    #[must_use]
    pub fn may_call(&self, endpoint: &str) -> bool {
        self.everywhere.has(Permission::Admin) || self.some.iter().any(|grant| grant.allows_call(endpoint))
    }

    /// Whether calling endpoints is all that the caller may do.
    #[must_use]
    pub fn only_calls(&self) -> bool {
        self.everywhere.is_empty() && !self.some.is_empty() && self.some.iter().all(Grant::is_for_endpoints)
    }

    /// The grants that together allow the same, as `role set` takes them.
    pub fn grants(&self) -> impl Iterator<Item = Grant> + '_ {
        let everywhere = (!self.everywhere.is_empty()).then(|| Grant::everywhere(self.everywhere));
        everywhere.into_iter().chain(self.some.iter().cloned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn rights(grants: &[&str]) -> Rights {
        Rights::of(grants.iter().map(|text| Grant::parse(text).unwrap()))
    }

    #[test]
    fn a_container_without_a_grant_is_hidden_and_not_forbidden() {
        let clerk = rights(&["query,put:orders*", "get:prices"]);
        let put = Permissions::of(&[Permission::Put]);
        assert_eq!(clerk.check("orders-2026", put), Verdict::Allowed);
        assert_eq!(clerk.check("prices", put), Verdict::Lacks(put));
        assert_eq!(clerk.check("salaries", put), Verdict::Hidden);
        assert_eq!(clerk.check("prices", Permissions::NONE), Verdict::Allowed, "any grant shows it");
        assert!(!clerk.sees_all_containers() && !clerk.has(Permissions::of(&[Permission::Monitor])));
    }

    #[test]
    fn permissions_on_the_cluster_show_no_container() {
        let monitor = rights(&["monitor,operate"]);
        assert_eq!(monitor.check("orders", Permissions::NONE), Verdict::Hidden);
        assert!(monitor.has(Permissions::of(&[Permission::Operate])));
        assert_eq!(Rights::ALL.check("orders", Permissions::ALL.for_containers()), Verdict::Allowed);
    }

    #[test]
    fn each_label_needs_its_own_grant() {
        let labels = |grants: &[&str], needed: &[Permission]| match rights(grants).labels("a", Permissions::of(needed))
        {
            Labels::All => "*".to_owned(),
            Labels::Unlabeled => "[]".to_owned(),
            Labels::Only(all) => all.iter().map(|label| format!("[{label}]")).collect(),
        };
        let (get, put) = (Permission::Get, Permission::Put);
        assert_eq!(labels(&["get,put,delete,query,container,monitor,operate"], &[get]), "[]");
        assert_eq!(labels(&["*"], &[get]), "*");
        assert_eq!(labels(&["get:a@x", "get:b@y"], &[get]), "[x]");
        assert_eq!(labels(&["get", "get:*@x", "put:a@y"], &[get]), "[][x]");
        assert_eq!(labels(&["get", "get:*@x", "put:a@y"], &[]), "[][x][y]");
        assert_eq!(labels(&["get:a@*", "put:a@y"], &[get, put]), "[y]");
        assert_eq!(labels(&["get:*@*", "put"], &[get]), "*");
        assert_eq!(labels(&["get:*@*", "put"], &[put]), "[]");
        assert_eq!(labels(&["admin"], &[get]), "");
        assert!(rights(&["get:*@x"]).on("xquery-modules").is_empty());
    }

    proptest! {
        /// One more grant never takes anything away.
        #[test]
        fn grants_only_add(texts in prop::collection::vec("(get|put|query|\\*)(:(a|ab|b)\\*?(@(x|y|\\*))?)?", 1..6), name in "[ab]{1,3}") {
            let grants: Vec<Grant> = texts.iter().map(|text| Grant::parse(text).unwrap()).collect();
            let all = Rights::of(grants.clone());
            for grant in grants {
                let one = Rights::of([grant]);
                prop_assert!(all.on(&name).contains(one.on(&name)));
            }
            prop_assert_eq!(Rights::of(all.grants()), all);
        }
    }
}
