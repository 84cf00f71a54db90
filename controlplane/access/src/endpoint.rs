//! Who may call an endpoint, and with which rights it runs.

use crate::caller::Caller;
use crate::permission::Permission;
use crate::roles;
use phoenixmldb_types::Access;
use std::sync::Arc;

/// Marks the in-process calls that the HTTP API makes for an endpoint. It never crosses the network.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EndpointCall {
    /// The names that a `call` grant can match. Errors use the first.
    pub names: Vec<String>,
    /// The role that replaces the caller's own.
    pub role: Option<String>,
    pub is_public: bool,
}

impl EndpointCall {
    /// The caller of a public endpoint who is not admitted to the cluster.
    #[must_use]
    pub fn visitor(&self) -> Option<Arc<Caller>> {
        self.is_public.then(Arc::default)
    }

    /// The caller with the rights of the endpoint. `None`: the caller lacks the `call` grant.
    #[must_use]
    pub fn run_as(&self, access: &Access, caller: Arc<Caller>) -> Option<Arc<Caller>> {
        let Some(role) = &self.role else { return Some(caller) };
        let may_call = self.is_public || self.names.iter().any(|name| caller.rights.may_call(name));
        may_call.then(|| Arc::new(Caller { rights: roles::rights(access, [role]), ..(*caller).clone() }))
    }

    /// The grant that allows the call.
    #[must_use]
    pub fn grant(&self) -> String {
        format!("call:{}", self.names.first().map_or("*", String::as_str))
    }
}

/// Whether a caller may store code that runs with a role.
#[must_use]
pub fn may_lend(access: &Access, caller: &Caller, role: &str) -> bool {
    let has_role = || caller.user.is_some() && caller.roles(access).contains(role);
    caller.rights.has(crate::Permissions::of(&[Permission::Admin])) || has_role()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rights::Rights;
    use phoenixmldb_types::access::User;

    fn access() -> Access {
        let user = |role: &str| User { roles: [role.to_owned()].into(), ..User::default() };
        let roles = [("site", "query:letters"), ("caller", "call:site.*")];
        Access {
            users: ["site", "caller", "writer", "admin"].map(|role| (role.to_owned(), user(role))).into(),
            roles: roles.map(|(role, grant)| (role.to_owned(), vec![grant.to_owned()])).into(),
            ..Access::default()
        }
    }

    /// The grants with which the endpoint runs for a user.
    fn grants(endpoint: &EndpointCall, user: Option<&str>) -> Option<String> {
        let caller = endpoint.run_as(&access(), Arc::new(Caller::of(&access(), user.map(str::to_owned))))?;
        assert_eq!(caller.user.as_deref(), user);
        Some(caller.rights.grants().map(|grant| grant.to_string()).collect())
    }

    #[test]
    fn a_role_replaces_the_rights_of_those_who_may_call() {
        let mut endpoint = EndpointCall { names: vec!["site.page".to_owned()], ..EndpointCall::default() };
        assert_eq!(grants(&endpoint, Some("caller")).unwrap(), "call:site.*");
        endpoint.role = Some("site".to_owned());
        for user in ["caller", "admin"] {
            assert_eq!(grants(&endpoint, Some(user)).unwrap(), "query:letters");
        }
        for user in [Some("writer"), Some("site"), None] {
            assert_eq!(grants(&endpoint, user), None);
        }
        assert!(endpoint.visitor().is_none());
        endpoint.is_public = true;
        assert_eq!(grants(&endpoint, None).unwrap(), "query:letters");
        assert_eq!(endpoint.visitor().unwrap().rights, Rights::default());
    }

    #[test]
    fn a_call_grant_shows_no_container() {
        let caller = Caller::of(&access(), Some("caller".to_owned()));
        assert!(caller.rights.on("site.page").is_empty() && !caller.rights.may_call("sites.page"));
    }

    #[test]
    fn only_its_holders_and_administrators_lend_a_role() {
        let lends = |user: &str| may_lend(&access(), &Caller::of(&access(), Some(user.to_owned())), "site");
        assert_eq!(["site", "admin", "caller", "writer"].map(lends), [true, true, false, false]);
    }
}
