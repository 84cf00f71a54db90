//! Binds the page tokens of lists to the life of a cluster that gave them out.
//!
//! ```text
//! 463241.3/o1.xml ␟ 0b7cbd7a-0a3a-45d5-8b21-5e6b41e3ab11   what the coordinator gives, and the cluster's incarnation
//! ```
//!
//! Documents may be restored into a new cluster, whose containers can have the same numbers. Nothing is there at the
//! timestamp of an old token, so the next page would be empty, and the list would seem to be over.
//!
//! Releases without this take the whole text behind the slash for the last name of the page. They go on at the right
//! place, because the separator comes before every character that a name can have. Their own tokens have no
//! incarnation.

use super::wire::invalid;
use tonic::Status;

/// Stands between the two parts: U+001F, the unit separator.
const SEPARATOR: char = '\u{1f}';

pub(super) fn bind(token: String, incarnation: &str) -> String {
    if token.is_empty() || incarnation.is_empty() { token } else { format!("{token}{SEPARATOR}{incarnation}") }
}

/// The coordinator's part of a token. Error: the token is from another cluster.
pub(super) fn unbind<'a>(token: &'a str, incarnation: &str) -> Result<&'a str, Status> {
    match token.rsplit_once(SEPARATOR) {
        Some((_, other)) if other != incarnation => Err(invalid(
            "page_token",
            "the token is from another cluster or predates a restore; omit it to start from the first page",
        )),
        Some((own, _)) => Ok(own),
        None => Ok(token),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_taken_by_its_own_cluster_only() {
        let token = bind("17.3/a/o 1.xml".to_owned(), "first");
        assert_eq!(unbind(&token, "first").unwrap(), "17.3/a/o 1.xml");
        assert!(unbind(&token, "second").unwrap_err().message().contains("predates a restore"));
        assert_eq!(unbind("17.3/o 1.xml", "first").unwrap(), "17.3/o 1.xml", "of an earlier release");
        assert_eq!(bind(String::new(), "first"), "", "the last page");
    }

    #[test]
    fn an_earlier_release_goes_on_at_the_same_place() {
        let after = bind("o1".to_owned(), "first");
        for next in ["o1 a", "o1-", "o1.xml", "o1/a", "o10", "o1_"] {
            assert!(after.as_str() > "o1" && after.as_str() < next, "{next}");
        }
    }
}
