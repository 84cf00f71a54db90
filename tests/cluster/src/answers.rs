//! Runs a query, and returns its reply in forms that can be compared with a model or with another way to run it.

use phoenixmldb_client::query::QueryResult;
use phoenixmldb_client::v1::{QueryOptions, ShardStats, Variable};
use phoenixmldb_client::{Client, ClientError, Code, PublicError, Transaction};

/// The items of a result, or the code of an error.
pub type Answer = Result<Vec<String>, String>;

#[derive(Clone, Debug)]
pub struct Query {
    pub text: String,
    pub variables: Vec<Variable>,
    pub options: QueryOptions,
}

impl Query {
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        let options = QueryOptions { max_results: 1_000_000, ..QueryOptions::default() };
        Self { text: text.into(), variables: Vec::new(), options }
    }

    /// The same query at a timestamp. `None`: now.
    #[must_use]
    pub fn at(&self, at_timestamp: Option<u64>) -> Self {
        Self { options: QueryOptions { at_timestamp, ..self.options.clone() }, ..self.clone() }
    }

    /// The same query, evaluated by reading every document.
    #[must_use]
    pub fn without_indexes(&self) -> Self {
        Self { text: format!("(: pragma no-index :) {}", self.text), ..self.clone() }
    }

    /// The same query, evaluated on the coordinator over all documents: the planner cannot see through a dynamic call.
    #[must_use]
    pub fn fetched(&self) -> Self {
        const FN: &str = "http://www.w3.org/2005/xpath-functions";
        let mut pieces = self.text.split("collection(");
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
        Self { text, ..self.clone() }
    }

    pub async fn ask(&self, client: &Client) -> Reply {
        self.reply(client.query_with(&self.text, self.variables.clone(), self.options.clone()).await)
    }

    pub async fn ask_in(&self, transaction: &Transaction) -> Reply {
        self.reply(transaction.execute_with(&self.text, self.variables.clone(), self.options.clone()).await)
    }

    /// Panics if the cluster has not answered: two such failures are no agreement.
    fn reply(&self, result: Result<QueryResult, ClientError>) -> Reply {
        match result {
            Ok(result) => Reply(Ok(result)),
            Err(ClientError::Refused { error, .. })
                if !matches!(error.code, Code::DeadlineExceeded | Code::Internal) =>
            {
                Reply(Err(error))
            }
            Err(other) => panic!("{}: {other}", self.text),
        }
    }
}

pub struct Reply(Result<QueryResult, Box<PublicError>>);

impl Reply {
    /// What a model can predict: the text of each item, or the XQuery code of the error.
    pub fn texts(&self) -> Answer {
        match &self.0 {
            Ok(result) => Ok(result.items.iter().map(|item| item.text.clone()).collect()),
            Err(error) => Err(error.get("xquery_code").map_or_else(|| format!("{error:?}"), str::to_owned)),
        }
    }

    /// Text, kind and document of each item, or both codes of the error. Which document's error comes first is chance.
    pub fn items(&self) -> Answer {
        match &self.0 {
            Ok(result) => Ok(result
                .items
                .iter()
                .map(|item| format!("{} ({}, {})", item.text, item.kind, item.document))
                .collect()),
            Err(error) => Err(format!("{} ({:?})", error.get("xquery_code").unwrap_or_default(), error.code)),
        }
    }

    #[must_use]
    pub fn shards(&self) -> &[ShardStats] {
        self.0.as_ref().map_or(&[], |result| &result.summary.shards)
    }

    #[must_use]
    pub fn restricted_by(&self) -> &str {
        self.0.as_ref().map_or("", |result| &result.summary.restricted_by)
    }

    #[must_use]
    pub fn documents_read(&self) -> u64 {
        self.shards().iter().map(|shard| shard.documents).sum()
    }

    /// The timestamp at which a successful query has read.
    #[must_use]
    pub fn timestamp(&self) -> u64 {
        self.0.as_ref().unwrap().summary.read.as_ref().unwrap().read_timestamp
    }
}
