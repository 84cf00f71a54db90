//! Binds the page tokens of lists to the life of a cluster that gave them out.
//!
//! ```text
//! 463241.3/o1.xml ␟ 0b7cbd7a-0a3a-45d5-8b21-5e6b41e3ab11   what the coordinator gives, and the cluster's lineage
//! ```
//!
//! Documents may be restored into a new cluster, whose containers can have the same numbers. Nothing is there at the
//! timestamp of an old token, so the next page would be empty, and the list would seem to be over.

use super::wire::invalid;
use tonic::Status;

/// Stands between the two parts: U+001F, the unit separator.
const SEPARATOR: char = '\u{1f}';

pub(super) fn bind(token: String, lineage: &str) -> String {
    if token.is_empty() || lineage.is_empty() { token } else { format!("{token}{SEPARATOR}{lineage}") }
}

/// The coordinator's part of a token. Error: the token is from another cluster.
pub(super) fn unbind<'a>(token: &'a str, lineage: &str) -> Result<&'a str, Status> {
    let (own, issuer) = token.rsplit_once(SEPARATOR).unwrap_or((token, ""));
    if token.is_empty() || issuer == lineage {
        return Ok(own);
    }
    Err(invalid(
        "page_token",
        "this is not a valid page token of this cluster, or it predates a restore; omit it to start from the first page",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_taken_by_its_own_cluster_only() {
        let token = bind("17.3/a/o 1.xml".to_owned(), "first");
        assert_eq!(unbind(&token, "first").unwrap(), "17.3/a/o 1.xml");
        assert!(unbind(&token, "second").unwrap_err().message().contains("predates a restore"));
        assert!(unbind("17.3/o 1.xml", "first").is_err());
        assert_eq!(unbind("", "first").unwrap(), "", "the first page");
        assert_eq!(bind(String::new(), "first"), "", "the last page");
    }
}
