//! Commands about identity providers.

use crate::access_change::{AccessRefusal, ProviderChange};
use crate::limits::{MAPPINGS_MAX, PROVIDERS_MAX};
use crate::refusal::Refusal;
use phoenixmldb_access::roles;
use phoenixmldb_types::Access;
use phoenixmldb_types::provider::Provider;

fn too_many(what: &str, max: usize) -> Refusal {
    Refusal::TooMany { what: what.to_owned(), max }
}

/// Refuses to give a name to a second issuer, or an issuer a second name.
fn check_name(access: &Access, name: &str, issuer: &str) -> Result<(), Refusal> {
    let known = access.providers.get(name).map(|known| &known.settings.issuer).or(access.former_issuers.get(name));
    if let Some(other) = known.filter(|known| *known != issuer) {
        return Err(Refusal::Access(AccessRefusal::ProviderNameTaken { name: name.to_owned(), issuer: other.clone() }));
    }
    match access.providers.iter().find(|(other, known)| *other != name && known.settings.issuer == issuer) {
        Some((other, _)) => Err(Refusal::Access(AccessRefusal::IssuerTaken(other.clone()))),
        None if known.is_none() && access.providers.len() + access.former_issuers.len() >= PROVIDERS_MAX => {
            Err(too_many("identity providers, including removed ones", PROVIDERS_MAX))
        }
        None => Ok(()),
    }
}

fn existing<'a>(access: &'a mut Access, name: &str) -> Result<&'a mut Provider, Refusal> {
    access.providers.get_mut(name).ok_or_else(|| Refusal::Access(AccessRefusal::ProviderNotFound(name.to_owned())))
}

/// Returns the text of the event.
pub(crate) fn change(access: &mut Access, name: &str, change: &ProviderChange) -> Result<String, Refusal> {
    Ok(match change {
        ProviderChange::Set(given) => {
            check_name(access, name, &given.0.issuer)?;
            access.former_issuers.remove(name);
            let provider = access.providers.entry(name.to_owned()).or_default();
            (provider.settings, provider.discovery) = (**given).clone();
            format!("identity provider {name} set, with the issuer {}", given.0.issuer)
        }
        ProviderChange::Discover(discovery) => {
            existing(access, name)?.discovery = discovery.clone();
            format!("identity provider {name} has new keys or endpoints")
        }
        ProviderChange::Map { group, roles } if roles.is_empty() => {
            existing(access, name)?.mappings.remove(group);
            format!("group {group:?} of identity provider {name} has no roles")
        }
        ProviderChange::Map { group, roles: given } => {
            if let Some(role) = given.iter().find(|role| !roles::exists(access, role)) {
                return Err(Refusal::Access(AccessRefusal::RoleNotFound(role.clone())));
            }
            existing(access, name)?.mappings.insert(group.clone(), given.clone());
            if access.providers.values().map(|provider| provider.mappings.len()).sum::<usize>() > MAPPINGS_MAX {
                return Err(too_many("mapped groups", MAPPINGS_MAX));
            }
            let shown = Vec::from_iter(given.iter().map(String::as_str)).join(", ");
            format!("group {group:?} of identity provider {name} has the roles: {shown}")
        }
        ProviderChange::Remove => {
            let removed = access.providers.remove_entry(name);
            access.former_issuers.extend(removed.map(|(name, provider)| (name, provider.settings.issuer)));
            format!("identity provider {name} removed")
        }
    })
}

/// Adds the providers of a backup. One that the cluster has already keeps its settings and mappings.
pub(crate) fn import(access: &mut Access, backup: &Access) -> Result<(), Refusal> {
    for (name, provider) in &backup.providers {
        check_name(access, name, &provider.settings.issuer)?;
        if access.providers.contains_key(name) {
            continue;
        }
        change(access, name, &ProviderChange::Set(Box::new((provider.settings.clone(), provider.discovery.clone()))))?;
        for (group, roles) in provider.mappings.clone() {
            change(access, name, &ProviderChange::Map { group, roles })?;
        }
    }
    for (name, issuer) in &backup.former_issuers {
        if !access.providers.contains_key(name) && access.former_issuers.len() < PROVIDERS_MAX {
            access.former_issuers.entry(name.clone()).or_insert_with(|| issuer.clone());
        }
    }
    Ok(())
}

/// Refuses the removal of a role that a group has: a later role of that name would silently go to the group.
pub(crate) fn check_unmapped(access: &Access, role: &str) -> Result<(), Refusal> {
    for (name, provider) in &access.providers {
        if let Some((group, _)) = provider.mappings.iter().find(|(_, roles)| roles.contains(role)) {
            let (role, provider, group) = (role.to_owned(), name.clone(), group.clone());
            return Err(Refusal::Access(AccessRefusal::RoleIsMapped { role, provider, group }));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::access::changed;
    use crate::access_change::{AccessChange, ProviderChange};
    use phoenixmldb_types::Access;
    use phoenixmldb_types::provider::{Discovery, ProviderSettings};

    fn set(name: &str, issuer: &str) -> AccessChange {
        let settings = ProviderSettings { issuer: issuer.into(), ..ProviderSettings::default() };
        AccessChange::Provider {
            name: name.into(),
            change: ProviderChange::Set(Box::new((settings, Discovery::default()))),
        }
    }

    #[test]
    fn a_provider_keeps_its_name_its_roles_and_a_local_administrator() {
        let corp = |change| AccessChange::Provider { name: "corp".into(), change };
        let map = |role: &str| corp(ProviderChange::Map { group: "news".into(), roles: [role.to_owned()].into() });
        let refusal = changed(&Access::default(), &set("corp", "https://a"), 0).unwrap_err().to_string();
        assert!(refusal.contains("needs a local administrator"), "{refusal}");

        let users = r#"{"users":{"anna":{"password":"hash","roles":["admin"]}},"roles":{"editor":["get"]}}"#;
        let empty: Access = serde_json::from_str(users).unwrap();
        let mut access = empty.clone();
        for (change, refusal) in [
            (map("editor"), "\"corp\" does not exist"),
            (set("corp", "https://a"), ""),
            (set("other", "https://a"), "already has this issuer"),
            (map("unknown"), "role \"unknown\" does not exist"),
            (map("editor"), ""),
            (AccessChange::RemoveRole { name: "editor".into() }, "is mapped to group"),
            (AccessChange::RemoveUser { name: "anna".into() }, "needs a local administrator"),
            (corp(ProviderChange::Remove), ""),
            (set("corp", "https://b"), "belongs to the issuer \"https://a\""),
            (set("corp", "https://a"), ""),
            (map("reader"), ""),
        ] {
            match changed(&access, &change, 0) {
                Ok((next, _)) if refusal.is_empty() => access = next,
                other => assert!(!refusal.is_empty() && other.unwrap_err().to_string().contains(refusal), "{change:?}"),
            }
        }
        assert_eq!(changed(&empty, &AccessChange::Import { access: access.clone() }, 0).unwrap().0, access);
    }
}
