//! Bulk loads: any number of documents, in batches.

use crate::documents::{NewDocument, PutOptions};
use crate::{Client, ClientError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::limits::{BATCH_BYTES_MAX, BATCH_DOCUMENTS_MAX};
use std::collections::HashSet;

/// A document that a bulk load did not store.
#[derive(Clone, Debug)]
pub struct RejectedDocument {
    /// The document's name in the container.
    pub name: String,
    /// Why it was rejected.
    pub error: PublicError,
}

/// A bulk load has not stored all of its documents.
#[derive(Clone, Debug, Default, thiserror::Error)]
#[error("the bulk load stored {stored} documents and rejected {}{}", rejected.len(), self.cause())]
pub struct LoadError {
    /// The number of documents that are known to be stored.
    pub stored: u64,
    /// The rejected documents, in input order.
    pub rejected: Vec<RejectedDocument>,
    /// The failure that ended the load before its last document, if there was one.
    pub interruption: Option<ClientError>,
}

impl LoadError {
    fn cause(&self) -> String {
        match (&self.interruption, self.rejected.first()) {
            (Some(error), _) => format!(", and then stopped: {error}"),
            (None, Some(first)) => format!("; the first is {}: {}", first.name, first.error.message),
            (None, None) => String::new(),
        }
    }
}

/// An upper limit for the encoded size of a document in a batch.
fn size_of_document(document: &NewDocument) -> usize {
    /// The tags and lengths of a message with two fields.
    const FRAMING_BYTES: usize = 24;
    let metadata = document.metadata.iter().flatten().map(|(key, value)| key.len() + value.len() + FRAMING_BYTES);
    document.name.len() + document.content.len() + FRAMING_BYTES + metadata.sum::<usize>()
}

impl Client {
    /// Stores any number of documents in batches, replacing existing versions, and returns their number. The load is not
    /// atomic, and is safe to run again.
    ///
    /// A rejected document does not end the load: the error follows the last batch, and lists all rejections.
    pub async fn put_many(
        &self,
        container: &str,
        documents: impl IntoIterator<Item = NewDocument>,
    ) -> Result<u64, LoadError> {
        let mut outcome = LoadError::default();
        let mut documents = documents.into_iter().peekable();
        while outcome.interruption.is_none() && documents.peek().is_some() {
            let (mut names, mut bytes) = (HashSet::new(), 0);
            // A batch rejects a repeated name, but the last content given for a name must win.
            let mut fits = |document: &NewDocument| {
                bytes += size_of_document(document);
                let has_room = names.is_empty() || names.len() < BATCH_DOCUMENTS_MAX && bytes <= BATCH_BYTES_MAX;
                has_room && names.insert(document.name.clone())
            };
            let batch = std::iter::from_fn(|| documents.next_if(&mut fits)).collect();
            outcome.interruption = self.load_batch(container, batch, &mut outcome).await.err();
        }
        if outcome.rejected.is_empty() && outcome.interruption.is_none() { Ok(outcome.stored) } else { Err(outcome) }
    }

    async fn load_batch(
        &self,
        container: &str,
        batch: Vec<NewDocument>,
        outcome: &mut LoadError,
    ) -> Result<(), ClientError> {
        let names: Vec<String> = batch.iter().map(|document| document.name.clone()).collect();
        let results = match &batch[..] {
            [document] if size_of_document(document) > BATCH_BYTES_MAX => {
                let options = PutOptions { metadata: document.metadata.clone(), ..PutOptions::default() };
                vec![match self.put_document_with(container, &document.name, document.content.clone(), options).await {
                    Ok(_) => None,
                    Err(ClientError::Refused { error, .. }) if error.code.concerns_one_document() => Some(*error),
                    Err(error) => return Err(error),
                }]
            }
            _ => self.put_documents(container, batch).await?.into_iter().map(Result::err).collect(),
        };
        for (name, error) in names.into_iter().zip(results) {
            match error {
                None => outcome.stored += 1,
                Some(error) => outcome.rejected.push(RejectedDocument { name, error }),
            }
        }
        Ok(())
    }
}
