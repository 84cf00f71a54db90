//! `dbxml:validate`.

use crate::schematron::asserting;
use crate::support::{ORDER, ORDER_JSON, ORDER_SCH, ORDER_XSD, assert_like, xsd};
use phoenixmldb_schema::{QuerySchemas, ValidatorCache};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::json::parse_document;
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Item, Node, ParseOptions, QueryBudget, Sequence};
use phoenixmldb_xquery::{DynamicContext, Options, Query, Resolver};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Default)]
struct Host {
    cache: ValidatorCache,
    schemas: QuerySchemas,
    reads: AtomicUsize,
}

impl Resolver for Host {
    fn binary(&self, uri: &str) -> Result<Vec<u8>> {
        assert!(self.reads.fetch_add(1, Ordering::Relaxed) < 5, "a query reads a schema once");
        match uri.trim_start_matches("phoenixmldb:///") {
            "s/o.xml" => Ok(ORDER.into()),
            "s/o.xsd" => Ok(ORDER_XSD.into()),
            "s/o.sch" => Ok(ORDER_SCH.into()),
            "s/o.json" => Ok(ORDER_JSON.into()),
            _ => Err(fail("FODC0002", "it does not exist")),
        }
    }

    fn document(&self, uri: &str) -> Result<Node> {
        Ok(Node::root_of(&parse_document(&self.binary(uri)?, &ParseOptions::default()).unwrap()))
    }

    fn validate(
        &self,
        node: &Node,
        schema: &Item,
        ignored: &[phoenixmldb_xdm::Str],
        context: &DynamicContext,
    ) -> Result<Sequence> {
        self.schemas.validate(&self.cache, node, schema, ignored, context)
    }
}

#[test]
fn a_query_gets_a_report_or_an_error() {
    let qname = xsd("<xs:element name='a' type='xs:QName'/>");
    let importing = xsd("<xs:import namespace='urn:orders' schemaLocation='s/o.xsd'/>");
    let endless = asserting("xslt2", "a", "every $n in 1 to 1000000000000 satisfies $n + count(*) > 0");
    for (query, expected) in [
        ("dbxml:validate(doc('s/o.xml'), 's/o.xsd')?('valid', 'truncated')", "true false"),
        ("dbxml:validate(doc('s/o.xml')/*, doc('s/o.sch'))?valid", "true"),
        ("dbxml:validate(doc('s/o.json'), doc('s/o.json'))?violations?1?code", "required"),
        ("dbxml:validate(<a/>, 's/o.xsd')?violations?*?('path', 'code')", "/a cvc-elt.1"),
        ("count((1 to 99)[not(dbxml:validate(<a>{.}</a>, 's/o.xsd')?valid)])", "99"),
        (&format!("dbxml:validate(<r xmlns:p='urn:p'><a>p:x</a></r>/a, {qname})?valid"), "true"),
        (&format!("dbxml:validate(doc('s/o.xml'), {importing})?valid"), "true"),
        (&format!("dbxml:validate(document {{ <a>x</a>, <a>x</a> }}, {qname})?valid"), "false"),
        ("dbxml:validate(document {}, 's/o.xsd')?valid", "false"),
        ("dbxml:validate(<a/>, 's/none')", "err:FODC0002*"),
        ("dbxml:validate(<a/>, 's/o.xml')", "err:PXSC0001*s/o.xml, line 1*"),
        ("dbxml:validate(text { 1 }, 's/o.xsd')", "err:XPTY0004*"),
        ("dbxml:validate(doc('s/o.xml'), 's/o.xsd', map { 'ignore': 'missing-id' })?valid", "true"),
        ("dbxml:validate(<a/>, 's/o.xsd', map { 'ignore': 'all' })", "err:XPTY0004*use duplicate-id*"),
        ("dbxml:validate(<a/>, 's/o.xsd', map { 'phase': 'p' })", "err:XPTY0004*only option*"),
        ("dbxml:validate(<a/>, map {})", "err:XPTY0004*"),
        (&format!("dbxml:validate(<a/>, {endless})"), "*PXLM0001*"),
    ] {
        let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(Host::default()));
        context.budget = Arc::new(QueryBudget::new(1_000_000, None));
        let query = Query::compile(query, &Options::default(), &*context.resolver).unwrap();
        assert_like(
            &query.serialize(&context, &Parameters::default()).unwrap_or_else(|error| error.to_string()),
            expected,
        );
    }
}
