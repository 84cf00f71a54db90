//! The hashes of passwords that a node accepts from a configuration file or a backup.

use argon2::password_hash::phc::PasswordHash;

/// Highest cost of a bcrypt hash: each step doubles the time, and 14 takes a second.
const BCRYPT_COST_MAX: u32 = 14;

/// Highest costs of an argon2 hash from a file or a backup: five times the memory of ours, in KiB, and five times the passes.
const ARGON2_KIB_MAX: u32 = 100 << 10;
const ARGON2_PASSES_MAX: u32 = 10;

/// What kind of hash a text is.
pub enum HashKind {
    Argon2,
    /// Of the original product.
    Bcrypt,
}

/// `None` if the text is no hash, or too costly to check.
#[must_use]
pub fn hash_kind(hash: &str) -> Option<HashKind> {
    if hash.starts_with("$argon2id$") {
        let costs = argon2::Params::try_from(&PasswordHash::new(hash).ok()?).ok()?;
        let is_bounded = costs.m_cost() <= ARGON2_KIB_MAX && costs.t_cost() <= ARGON2_PASSES_MAX;
        return is_bounded.then_some(HashKind::Argon2);
    }
    let rest = ["$2a$", "$2b$", "$2y$"].iter().find_map(|beginning| hash.strip_prefix(beginning))?;
    let (cost, digest) = rest.split_once('$')?;
    let cost: u32 = cost.parse().ok()?;
    ((4..=BCRYPT_COST_MAX).contains(&cost) && digest.len() == 53).then_some(HashKind::Bcrypt)
}
