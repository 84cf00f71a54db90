//! Decides whether a call that is still transferring data may continue after users, roles or keys have changed.

use super::keys;
use axum::http::HeaderValue;
use phoenixmldb_access::{Call, Caller, EndpointCall, Grant, Permission, Permissions};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::provider::provider_of;
use phoenixmldb_types::{Access, Code, Connection, ContainerName, Label, Labels};
use std::sync::Arc;

/// A call, and the state of access control in which it was admitted.
pub(super) struct Admitted {
    pub(super) call: Call,
    pub(super) login: Option<HeaderValue>,
    pub(super) by: Option<Connection>,
    pub(super) access: Arc<Access>,
    /// Its response is checked too, piece by piece.
    pub(super) is_transfer: bool,
    /// The endpoint for which the call is made.
    pub(super) endpoint: Option<Arc<EndpointCall>>,
}

impl Admitted {
    /// Whether the user has been removed or replaced, the API key removed, or the password or the provider changed.
    pub(super) fn has_lost_credential(&self, now: &Access) -> bool {
        if let Some(name) = self.call.caller.user.as_deref().and_then(provider_of) {
            return self.access.providers.get(name).map(|it| &it.settings)
                != now.providers.get(name).map(|it| &it.settings);
        }
        let since_ms = |access: &Access| Some(access.users.get(self.call.caller.user.as_ref()?)?.since_ms);
        if since_ms(&self.access) != since_ms(now) {
            return true;
        }
        let login = self.login.as_ref().and_then(|login| login.to_str().ok());
        let Some((method, value)) = login.and_then(|login| login.trim().split_once(' ')) else { return false };
        if method.eq_ignore_ascii_case("bearer") {
            return keys::split(value.trim()).is_some_and(|(id, _)| !now.keys.contains_key(id));
        }
        let Some(user) = &self.call.caller.user else { return false };
        self.access.users.get(user).map(|user| &user.password) != now.users.get(user).map(|user| &user.password)
    }

    /// Why the call must end, if it must. `caller` has the present rights, and is `None` if the caller is no longer let in.
    pub(super) fn refusal(&self, now: &Access, caller: Option<&Caller>) -> Option<PublicError> {
        let Some(caller) = caller.filter(|_| !self.has_lost_credential(now)) else {
            let error =
                PublicError::new(Code::Unauthenticated, "the caller's credentials were revoked during the call");
            return Some(error.help("phoenixmldb-cluster login"));
        };
        (*caller != *self.call.caller && self.has_lost_permission(caller)).then(|| {
            PublicError::new(Code::PermissionDenied, "the caller lost a permission during the call")
                .help("retry the call, or ask an administrator for the permission")
        })
    }

    fn has_lost_permission(&self, now: &Caller) -> bool {
        let before = &self.call.caller.rights;
        let Some(names) = self.call.all_noted().filter(|_| self.call.needed != Permissions::NONE) else {
            // Without the names of its containers, the call may depend on any grant.
            let is_kept = |old: Grant| {
                // The first user takes the admin permission from everybody else, which no transfer depends on.
                let needed = if self.access.is_open() { self.call.needed } else { old.permissions() };
                now.rights.has(needed) && !old.names_labels() && !needed.has(Permission::Admin)
                    || now.rights.grants().any(|new| new == old)
            };
            return !before.grants().all(is_kept);
        };
        let mut containers = names.iter().filter(|name| ContainerName::parse(name).is_ok());
        let needed = self.call.needed;
        containers.any(|name| {
            let is_denied = !now.rights.on(name).contains(needed);
            before.on(name).contains(needed) && (is_denied || self.has_lost_label(name, now))
        })
    }

    fn has_lost_label(&self, container: &str, now: &Caller) -> bool {
        let labels = |caller: &Caller| caller.rights.labels(container, self.call.needed);
        match (labels(&self.call.caller), labels(now)) {
            (_, Labels::All) => false,
            // The first user must not end the transfers of a cluster that has had no users.
            (Labels::All, _) => !self.access.is_open(),
            (Labels::Unlabeled, now) => !now.covers(&Label::NONE),
            (Labels::Only(before), now) => !before.iter().all(|label| now.covers(label)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_access::Rights;
    use phoenixmldb_types::access::User;

    fn caller(grants: &[&str]) -> Caller {
        let rights = Rights::of(grants.iter().map(|grant| Grant::parse(grant).unwrap()));
        Caller { user: Some("anna".to_owned()), token: None, rights }
    }

    #[test]
    fn a_transfer_ends_only_when_it_loses_what_it_depends_on() {
        let needed = Permissions::of(&[Permission::Put]);
        let call =
            Call { caller: Arc::new(caller(&["put:orders", "get:prices"])), needed, about: Some(Arc::default()) };
        let access = Arc::new(Access { users: [("anna".to_owned(), User::default())].into(), ..Access::default() });
        let mut admitted =
            Admitted { call, login: None, by: None, access: access.clone(), is_transfer: true, endpoint: None };
        let code = |admitted: &Admitted, grants: &[&str]| {
            admitted.refusal(&access, Some(&caller(grants))).map(|error| error.code)
        };
        assert_eq!(code(&admitted, &["put:orders", "get"]), None);
        assert_eq!(code(&admitted, &["put:orders"]), Some(Code::PermissionDenied), "its container is not known yet");
        admitted.call.note_document("orders", "a.xml");
        assert_eq!(code(&admitted, &["put:order*"]), None);
        assert_eq!(code(&admitted, &["get:orders", "get:prices"]), Some(Code::PermissionDenied));
        assert_eq!(admitted.refusal(&access, None).unwrap().code, Code::Unauthenticated);
        admitted.login = Some(HeaderValue::from_static("Bearer pxk_removed_secret"));
        assert_eq!(code(&admitted, &["put:orders"]), Some(Code::Unauthenticated));
    }
}
