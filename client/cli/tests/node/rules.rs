//! The rules of the test node: it echoes changes, and finds the same two violations in every invalid document.

use super::{Answer, DocumentNode};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::*;
use phoenixmldb_types::Code;
use tonic::{Request, Response};

fn violations(document: &str) -> Vec<SchemaViolation> {
    let one = |path: &str, line, reason: &str| SchemaViolation {
        document: document.into(),
        path: path.into(),
        line,
        code: "cvc".into(),
        reason: reason.into(),
    };
    vec![one("/order/total", Some(2), "'x' is not a decimal"), one("/order", None, "an order needs an item")]
}

/// The container `orders` is strict, and the others warn.
pub(super) fn put_invalid(put: &PutDocumentRequest) -> Answer<PutDocumentResponse> {
    let warnings = violations(&format!("{}/{}", put.container, put.name));
    if put.container == "orders" {
        let message = format!("orders/{} violates its schema in 2 places, first at {}", put.name, warnings[0]);
        let error = PublicError::new(Code::SchemaViolation, message).help("correct the document");
        return Err(error.with_violations(&warnings).into());
    }
    let document = Some(DocumentInfo { warnings, ..DocumentInfo::default() });
    Ok(Response::new(PutDocumentResponse { document, created: true }))
}

#[tonic::async_trait]
impl RuleServiceStub for DocumentNode {
    async fn set_rules(&self, request: Request<SetRulesRequest>) -> Answer<SetRulesResponse> {
        let SetRulesRequest { container: name, change, create, .. } = request.into_inner();
        let RulesChange { rules, mut schemas, .. } = change.unwrap_or_default();
        if let Some(missing) = schemas.iter().find(|schema| schema.ends_with("/none.xml")) {
            return Err(PublicError::new(Code::DocumentNotFound, format!("{missing} does not exist")).into());
        }
        let rules = rules.map(|rules| ContainerRules { xml_schema: schemas.pop(), ..rules });
        let container = Some(ContainerInfo { name, rules, ..ContainerInfo::default() });
        Ok(Response::new(SetRulesResponse { container, created: create.is_some() }))
    }

    async fn get_rules(&self, _: Request<GetRulesRequest>) -> Answer<GetRulesResponse> {
        Ok(Response::new(GetRulesResponse::default()))
    }

    async fn validate_documents(
        &self,
        request: Request<ValidateDocumentsRequest>,
    ) -> Answer<ValidateDocumentsResponse> {
        let mut page = ValidateDocumentsResponse { checked: 2, ..Default::default() };
        if request.get_ref().after.is_empty() {
            page.reports.push(ValidationReport {
                name: "o1.xml".into(),
                violations: violations("orders/o1.xml"),
                ..Default::default()
            });
            page.next_after = "o2.xml".into();
        }
        Ok(Response::new(page))
    }
}
