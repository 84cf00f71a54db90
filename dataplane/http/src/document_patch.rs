//! Applies a merge patch to a stored document, as a step of a transaction.

use crate::conditions::EntityTags;
use crate::media::unsupported;
use crate::services::Services;
use crate::write_id;
use bytes::Bytes;
use phoenixmldb_proto::local::Step;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    DocumentFormat, SchemaViolation, TransactionGetRequest, TransactionGetResponse, TransactionPutRequest, WriteId,
};
use phoenixmldb_xquery::merge_patch::{MergePatch, PatchError};

pub(crate) fn rejected(error: &PatchError) -> Problem {
    let problem = Problem::invalid(error.to_string());
    match error {
        PatchError::Malformed(_) | PatchError::Unreadable(_) => problem,
        PatchError::SingleValue => problem.help("send an object with the members to set, and null for those to remove"),
        PatchError::TooDeep => problem.help("replace the document with PUT"),
    }
}

/// A read and a put in one transaction, whose commit fails if the document has changed between them.
pub(crate) struct DocumentPatch {
    pub(crate) container: String,
    pub(crate) name: String,
    pub(crate) patch: MergePatch,
    pub(crate) condition: Option<EntityTags>,
}

impl DocumentPatch {
    pub(crate) fn into_step(self) -> Step {
        let (container, name) = (self.container.clone(), self.name.clone());
        let fingerprint = write_id::digest([&container, &name, self.patch.as_str(), &format!("{:?}", self.condition)]);
        Step::Rewrite { container, name, fingerprint, rewrite: Box::new(move |found| self.apply(&found)) }
    }

    fn apply(&self, found: &TransactionGetResponse) -> Result<Bytes, Problem> {
        if found.format() != DocumentFormat::Json {
            let problem = unsupported("a merge patch applies only to a JSON document".to_owned());
            return Err(problem.help("replace the document with PUT, or change XML with POST /v1/update"));
        }
        if let Some(condition) = &self.condition {
            condition.require(found.document.as_ref().map(|document| document.version))?;
        }
        Ok(self.patch.apply(&String::from_utf8_lossy(&found.content)).map_err(|error| rejected(&error))?.into())
    }

    /// Patches the document in a transaction of the client. Returns the schema warnings.
    pub(crate) async fn run(
        &self,
        services: &Services,
        transaction_id: String,
        write_id: Option<WriteId>,
    ) -> Result<Vec<SchemaViolation>, Problem> {
        let read = TransactionGetRequest {
            transaction_id: transaction_id.clone(),
            container: self.container.clone(),
            name: self.name.clone(),
            ..TransactionGetRequest::default()
        };
        let content = self.apply(services.transaction_get(read).await?.get_ref())?;
        let put = TransactionPutRequest {
            transaction_id,
            container: self.container.clone(),
            name: self.name.clone(),
            content,
            write_id,
            ..TransactionPutRequest::default()
        };
        Ok(services.transaction_put(put).await?.into_inner().document.unwrap_or_default().warnings)
    }
}
