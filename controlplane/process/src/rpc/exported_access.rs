//! Users, roles, keys and settings as a backup has them. The first three are JSON, in the form that they have in the cluster map.

use crate::gate::passwords::is_hash;
use crate::limits::EXPORTED_ACCESS_BYTES_MAX;
use phoenixmldb_access::{Caller, Permission, Permissions, names, roles};
use phoenixmldb_oidc::settings;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::ClusterSetting;
use phoenixmldb_state::settings::shown;
use phoenixmldb_types::Code;
use phoenixmldb_types::Settings;
use phoenixmldb_types::access::{Access, Hidden};

/// Longest id of a key, in bytes: ours have 12.
const KEY_ID_BYTES_MAX: usize = 64;

/// What a caller may know. Whoever backs up all containers reads of users, roles and keys in the events anyway, and the hash of a key
/// cannot be reversed. That of a password can be guessed.
pub(super) fn visible_to(caller: &Caller, access: &Access) -> Access {
    let mut visible = access.clone();
    if caller.rights.has(Permissions::of(&[Permission::Admin])) {
        return visible;
    }
    visible.users.values_mut().for_each(|user| user.password = None);
    if caller.user.is_none() || !caller.rights.has(Permissions::of(&[Permission::Get])) {
        visible.users.clear();
        visible.keys.clear();
        visible.providers.clear();
        visible.former_issuers.clear();
        visible.roles.retain(|name, _| name == roles::ANONYMOUS);
    }
    visible
}

pub(super) fn has_passwords(access: &Access) -> bool {
    access.users.values().any(|user| user.password.is_some())
}

pub(super) fn has_hashes(access: &Access) -> bool {
    !access.keys.is_empty() || has_passwords(access)
}

/// All settings, each with its default if it differs from that.
pub(super) fn settings(settings: &Settings) -> Vec<ClusterSetting> {
    let all = shown(settings).into_iter().zip(shown(&Settings::default()));
    all.map(|((setting, value), (_, default))| ClusterSetting {
        key: setting.key.to_owned(),
        before: if default == value { String::new() } else { default },
        value,
        on_restart: false,
    })
    .collect()
}

/// Leaves out the key of transactions, which belongs to this cluster. Error: no cluster could take so much.
pub(super) fn write(access: &Access) -> Result<Vec<u8>, PublicError> {
    let text = serde_json::to_vec(&Access { transaction_key: Hidden::default(), ..access.clone() });
    let text = text.map_err(|error| PublicError::new(Code::Internal, format!("writing the users: {error}")))?;
    if text.len() > EXPORTED_ACCESS_BYTES_MAX {
        let message = format!(
            "users, roles and API keys take up {} bytes; the limit for a backup is {EXPORTED_ACCESS_BYTES_MAX}",
            text.len()
        );
        return Err(
            PublicError::new(Code::Refused, message).help("remove expired API keys: phoenixmldb-cluster key ls")
        );
    }
    Ok(text)
}

/// Error: it has something that no call of `AccessService` makes.
pub(super) fn read(text: &[u8]) -> Result<Access, PublicError> {
    let wrong = |why: String| {
        PublicError::new(Code::InvalidArgument, format!("invalid users in the backup: {why}"))
            .help("use another backup")
    };
    // The message of the library could repeat a hash.
    let access: Access =
        serde_json::from_slice(text).map_err(|error| wrong(format!("parse error at column {}", error.column())))?;
    let mut all = access
        .users
        .keys()
        .chain(access.roles.keys())
        .chain(access.providers.keys())
        .chain(access.former_issuers.keys());
    if let Some(name) = all.find(|name| names::name(name).ok().as_ref() != Some(name)) {
        return Err(wrong(format!("{name:?} is not a valid user or role name")));
    }
    if let Some((name, _)) =
        access.users.iter().find(|(_, user)| user.password.as_ref().is_some_and(|hash| !is_hash(&hash.0)))
    {
        return Err(wrong(format!("the password of {name} is not a hash")));
    }
    for (name, provider) in &access.providers {
        let groups = provider.mappings.keys().try_for_each(|group| settings::check_text("a group", group));
        groups
            .and_then(|()| settings::complete(provider.settings.clone()))
            .map_err(|why| wrong(format!("identity provider {name}: {why}")))?;
    }
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_key =
        |id: &str, hash: &str| id.len() <= KEY_ID_BYTES_MAX && hash.len() == 64 && is_digits(id) && is_digits(hash);
    match access.keys.iter().find(|(id, key)| !is_key(id, &key.hash.0)) {
        Some((_, key)) => Err(wrong(format!("an API key of {:?} is corrupt", key.user))),
        None => Ok(access),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_access::{Grant, Rights};

    #[test]
    fn a_caller_exports_only_what_it_may_know() {
        let access: Access = serde_json::from_str(
            r#"{"users":{"anna":{"password":"hash","roles":["admin"]}},"roles":{"anonymous":[],"clerk":["get"]},
                "keys":{"0a":{"user":"anna","hash":"ff","since_ms":1}},"requires_login":true}"#,
        )
        .unwrap();
        // Passwords, users, keys and roles.
        for (user, grants, expected) in [
            (Some("anna"), &["*"][..], [1, 1, 1, 2]),
            (Some("backup"), &["monitor", "get"], [0, 1, 1, 2]),
            (Some("clerk"), &["monitor", "get:orders"], [0, 0, 0, 1]),
            (None, &["monitor", "get"], [0, 0, 0, 1]),
        ] {
            let rights = Rights::of(grants.iter().map(|grant| Grant::parse(grant).unwrap()));
            let seen = visible_to(&Caller { user: user.map(str::to_owned), token: None, rights }, &access);
            let passwords = seen.users.values().filter(|user| user.password.is_some()).count();
            assert_eq!([passwords, seen.users.len(), seen.keys.len(), seen.roles.len()], expected, "{user:?}");
            assert!(seen.requires_login && seen.roles.contains_key("anonymous"));
        }
    }

    #[test]
    fn only_what_a_cluster_has_written_is_read() {
        let hash = "$2b$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
        let good = format!(
            r#"{{"users":{{"anna":{{"password":"{hash}","roles":["admin"]}}}},"transaction_key":"ours",
                "keys":{{"0a":{{"user":"anna","hash":"{}","since_ms":1}}}}}}"#,
            "f".repeat(64)
        );
        let written = String::from_utf8(write(&read(good.as_bytes()).unwrap()).unwrap()).unwrap();
        assert!(written.contains(hash) && !written.contains("ours"), "{written}");
        for (from, to, why) in [
            (r#"{"anna""#, r#"{"an\nna""#, "is not a valid user or role name"),
            (r#"{"anna""#, r#"{"Anna""#, "is not a valid user or role name"),
            ("$2b$05", "$2b$31", "the password of anna is not a hash"),
            ("0a", "no id", "an API key of \"anna\" is corrupt"),
            ("[\"admin\"]", "7", "parse error at column"),
        ] {
            let refused = read(good.replace(from, to).as_bytes()).unwrap_err().message;
            assert!(refused.contains(why), "{refused}");
        }
    }
}
