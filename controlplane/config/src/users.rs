//! Users and roles in the configuration file, as the original product writes them:
//!
//! ```json
//! {"authentication": {"type": "basic", "users": {"anna": "$2a$10$…", "bob": "$2a$10$…"}},
//!  "authorization": {"roles": {"clerk": ["query", "put:orders*"]}, "userRoles": {"anna": "admin", "bob": "clerk"}}}
//! ```
//!
//! A cluster without users takes them over. From then on those of the cluster count.

use crate::error::{ConfigError, wrong};
use crate::hashes::hash_kind;
use crate::section::Section;
use phoenixmldb_access::{Grant, Permission, Permissions, Rights, names, roles};
use phoenixmldb_types::Access;
use phoenixmldb_types::access::{Hidden, User};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// Users and roles that a cluster without users is to have.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GivenAccess {
    pub users: BTreeMap<String, User>,
    /// Grants of the roles that are not built in.
    pub roles: BTreeMap<String, Vec<String>>,
}

/// The object under a key, which may be missing.
type Object<'a> = Option<&'a Map<String, Value>>;

fn object<'a>(section: &mut Section<'a>, key: &'static str) -> Result<(String, Object<'a>), ConfigError> {
    let (path, value) = section.key(key);
    match value.map(Value::as_object) {
        Some(None) => Err(wrong(path, "must be an object")),
        Some(found) => Ok((path, found)),
        None => Ok((path, None)),
    }
}

/// A text, or a list of texts.
fn texts(path: &str, value: &Value) -> Result<Vec<String>, ConfigError> {
    let found = match value {
        Value::String(text) => Some(vec![text.clone()]),
        Value::Array(list) => list.iter().map(|one| one.as_str().map(str::to_owned)).collect(),
        _ => None,
    };
    found.ok_or_else(|| wrong(path, format!("{value} is not a string or a list of strings")))
}

fn name(path: &str, text: &str) -> Result<String, ConfigError> {
    names::name(text).map_err(|error| wrong(path, error))
}

impl GivenAccess {
    /// Reads the two sections. Keys of programs cannot be taken over: `warnings` says what to do.
    pub(crate) fn read(
        (path, authentication): (&str, &Value),
        authorization: Option<(&str, &Value)>,
        warnings: &mut Vec<String>,
    ) -> Result<Self, ConfigError> {
        let mut given = Self::default();
        let mut section = Section::new(path, authentication)?;
        section.get("enabled", "true or false", Value::as_bool)?;
        section.text("type", |text| match text.to_lowercase().as_str() {
            "basic" | "apikey" => Ok(()),
            _ => Err(format!("{text:?} is not basic or apikey")),
        })?;
        let (users_path, users) = object(&mut section, "users")?;
        for (typed, hash) in users.into_iter().flatten() {
            let path = format!("{users_path}.{typed}");
            let hash = hash.as_str().filter(|hash| hash_kind(hash).is_some());
            let hash =
                hash.ok_or_else(|| wrong(&path, "expected a password hash, such as a bcrypt hash ($2a$10$…)"))?;
            let user = User { password: Some(Hidden(hash.to_owned())), ..User::default() };
            given.users.insert(name(&path, typed)?, user);
        }
        let (keys_path, keys) = object(&mut section, "keys")?;
        for typed in keys.into_iter().flat_map(Map::keys) {
            let name = name(&format!("{keys_path}.{typed}"), typed)?;
            warnings.push(format!(
                "{keys_path}.{typed}: API keys from PhoenixmlDb for .NET are not supported; create a new key: \
                 phoenixmldb-cluster key create {name}"
            ));
            given.users.entry(name).or_default();
        }
        section.finish()?;
        match authorization {
            Some((path, authorization)) => given.read_roles(path, authorization)?,
            // Without rules whoever signs in may do everything.
            None => given.users.values_mut().for_each(|user| user.roles = [roles::ADMIN.to_owned()].into()),
        }
        if !given.users.values().any(|user| user.password.is_some() && given.is_admin(user)) {
            let rule = "no administrator with a password is defined, so nobody could manage users; give a user the \
                 admin role in authorization.userRoles";
            return Err(wrong(path, rule));
        }
        Ok(given)
    }

    fn read_roles(&mut self, path: &str, authorization: &Value) -> Result<(), ConfigError> {
        let mut section = Section::new(path, authorization)?;
        section.text("defaultPolicy", |text| match text {
            "deny" => Ok(()),
            _ => Err(format!(
                "{text:?} is not supported: the only policy is deny, which rejects whatever no role grants"
            )),
        })?;
        let (roles_path, known) = object(&mut section, "roles")?;
        for (typed, grants) in known.into_iter().flatten() {
            let path = format!("{roles_path}.{typed}");
            let (role, grants) = (name(&path, typed)?, texts(&path, grants)?);
            let parsed: Result<Vec<Grant>, _> = grants.iter().map(|grant| Grant::parse(grant)).collect();
            let parsed = parsed.map_err(|error| wrong(&path, error))?;
            match roles::built_in(&role) {
                Some(built_in) if Rights::of(parsed.clone()) == Rights::of([built_in.clone()]) => {}
                Some(built_in) => {
                    return Err(wrong(
                        path,
                        format!("this role is built in and grants {built_in}; choose another name"),
                    ));
                }
                None => drop(self.roles.insert(role, grants)),
            }
        }
        let (users_path, held) = object(&mut section, "userRoles")?;
        for (typed, held) in held.into_iter().flatten() {
            let path = format!("{users_path}.{typed}");
            let held: BTreeSet<String> =
                texts(&path, held)?.iter().map(|role| name(&path, role)).collect::<Result<_, _>>()?;
            if let Some(unknown) =
                held.iter().find(|role| !self.roles.contains_key(*role) && roles::built_in(role).is_none())
            {
                return Err(wrong(path, format!("role {unknown:?} does not exist")));
            }
            match self.users.get_mut(&name(&path, typed)?) {
                Some(user) => user.roles = held,
                None => return Err(wrong(path, "this user is not defined in the authentication section")),
            }
        }
        section.finish()
    }

    fn is_admin(&self, user: &User) -> bool {
        let access = Access { roles: self.roles.clone(), ..Access::default() };
        roles::rights(&access, &user.roles).has(Permissions::of(&[Permission::Admin]))
    }

    /// The users in the order in which a cluster can take them: the first one has to be an admin.
    #[must_use]
    pub fn admins_first(&self) -> Vec<(&String, &User)> {
        let is_other = |(_, user): &(&String, &User)| !(user.password.is_some() && self.is_admin(user));
        let mut users: Vec<_> = self.users.iter().collect();
        users.sort_by_key(is_other);
        users
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::FileConfig;

    const HASH: &str = "$2b$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";

    fn parse(text: &str) -> Result<(GivenAccess, Vec<String>), ConfigError> {
        let config = FileConfig::parse(&text.replace("HASH", HASH), "f")?;
        Ok((config.access.unwrap_or_default(), config.warnings))
    }

    #[test]
    fn users_and_roles_of_the_original_product_mean_what_they_say() {
        let (given, warnings) = parse(
            r#"{"authentication": {"enabled": true, "type": "basic", "users": {"Admin": "HASH", "bob": "HASH"},
                                   "keys": {"app1": "key-hash-1"}},
                "authorization": {"roles": {"admin": ["*"], "reader": ["query", "get"], "clerk": ["put:orders*"]},
                                  "userRoles": {"admin": "admin", "bob": ["reader", "clerk"], "app1": "writer"}}}"#,
        )
        .unwrap();
        let held = |name: &str| given.users[name].roles.iter().cloned().collect::<Vec<_>>().join(",");
        assert_eq!([held("admin"), held("bob"), held("app1")], ["admin", "clerk,reader", "writer"]);
        assert_eq!(given.roles.keys().collect::<Vec<_>>(), ["clerk"]);
        assert!(given.users["app1"].password.is_none() && warnings[0].contains("key create app1"), "{warnings:?}");
        assert_eq!(given.admins_first()[0].0, "admin");
        let (alone, _) = parse(r#"{"server": {"authentication": {"users": {"anna": "HASH"}}}}"#).unwrap();
        assert_eq!(
            alone.users["anna"].roles,
            [roles::ADMIN.to_owned()].into(),
            "without rules a user may do everything"
        );
    }

    #[test]
    fn a_file_that_would_shut_everybody_out_or_protect_nothing_is_refused() {
        for (text, what, rule) in [
            (
                r#"{"authentication":{"enabled":true,"type":"basic"}}"#,
                "authentication",
                "no administrator with a password",
            ),
            (
                r#"{"authentication":{"users":{"anna":"secret"}}}"#,
                "authentication.users.anna",
                "expected a password hash",
            ),
            (r#"{"authentication":{"type":"ldap"}}"#, "authentication.type", "not basic or apikey"),
            (r#"{"authentication":{"usres":{}}}"#, "authentication.usres", "did you mean \"users\""),
            (
                r#"{"authentication":{"users":{"anna":"HASH"}},"authorization":{"userRoles":{"anna":"reader"}}}"#,
                "authentication",
                "give a user the admin role",
            ),
            (
                r#"{"authentication":{"users":{"anna":"HASH"}},"authorization":{"roles":{"reader":["put"]}}}"#,
                "authorization.roles.reader",
                "built in",
            ),
            (
                r#"{"authentication":{"users":{"anna":"HASH"}},"authorization":{"userRoles":{"bob":"admin"}}}"#,
                "authorization.userRoles.bob",
                "user is not defined",
            ),
            (r#"{"authorization":{"roles":{}}}"#, "authorization", "requires an authentication section"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.what == format!("f: {what}") && error.rule.contains(rule), "{text}: {error}");
        }
    }
}
