//! What a query answers, in a form in which two ways to run it can be compared.

use phoenixmldb_client::v1::QueryOptions;
use phoenixmldb_client::{Client, ClientError, Code};

/// The same query, evaluated on the coordinator over all documents: the planner cannot see through a dynamic call.
#[must_use]
pub fn fetched(query: &str) -> String {
    const FN: &str = "http://www.w3.org/2005/xpath-functions";
    let mut pieces = query.split("collection(");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for rest in pieces {
        if text.ends_with(|before: char| before.is_alphanumeric() || matches!(before, '-' | ':')) {
            text += "collection(";
        } else {
            let arity = usize::from(!rest.starts_with(')'));
            text += &format!("Q{{{FN}}}function-lookup(Q{{{FN}}}QName('{FN}', 'collection'), {arity})(");
        }
        text += rest;
    }
    text
}

/// Text, kind and document of each item, or the codes of the error.
pub type Answer = Result<Vec<(String, String, String)>, (Code, String)>;

/// The answer, and whether the shards have computed it. Panics if the cluster has not answered: two such failures are no agreement.
pub async fn answer(client: &Client, query: &str, options: QueryOptions) -> (Answer, bool) {
    match client.query_with(query, Vec::new(), options).await {
        Ok(result) => {
            let is_split =
                result.summary.shards.iter().any(|shard| !shard.found_by.contains("sent to the coordinator"));
            (Ok(result.items.into_iter().map(|item| (item.text, item.kind, item.document)).collect()), is_split)
        }
        Err(ClientError::Refused { error, .. }) if !matches!(error.code, Code::DeadlineExceeded | Code::Internal) => {
            (Err((error.code, error.get("xquery_code").unwrap_or_default().to_owned())), false)
        }
        Err(other) => panic!("{query}: {other}"),
    }
}
