//! The documents that Schematron rules read.

use crate::support::{compile, finds, sch};
use phoenixmldb_schema::{Context, Validator};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{ParseOptions, QueryBudget};
use std::sync::Arc;

const KEY: &str = "<xsl:key xmlns:xsl='http://www.w3.org/1999/XSL/Transform' name='k' match='entry'";

fn with_list(declarations: &str, test: &str, codes: usize) -> Validator {
    let list = format!("<list>{}</list>", String::from_iter((0..codes).map(|code| format!("<entry id='c{code}'/>"))));
    let rules =
        format!("{declarations}<pattern><rule context='a'><assert test=\"{test}\">Unknown</assert></rule></pattern>");
    compile(&sch("xslt3", &rules), &[("list.xml", &list)]).unwrap()
}

fn steps(validator: &Validator) -> u64 {
    let budget = Arc::new(QueryBudget::new(u64::MAX, None));
    let context = Context { now: Moment::DEFAULT, budget: Some(budget.clone()) };
    assert!(validator.validate_text(b"<a ref='c7'/>", &ParseOptions::default(), &context).unwrap().is_valid());
    budget.spent()
}

#[test]
fn only_the_first_document_pays_for_the_index_of_a_list() {
    let list = "<let name='list' value=\"document('list.xml')\"/>";
    let map = "<let name='codes' value=\"map:merge(doc('list.xml')//entry ! map:entry(string(@id), 1))\"/>";
    for (declarations, test) in [
        (format!("{KEY} use='@id'/>"), "key('k', @ref, document('list.xml'))"),
        (format!("{list}{KEY} use='lower-case(@id)'/>"), "key('k', @ref, $list)"),
        (map.to_owned(), "map:contains($codes, string(@ref))"),
    ] {
        let [short, long] = [10, 5_000].map(|codes| with_list(&declarations, test, codes));
        assert!(steps(&long) > steps(&short) + 5_000, "{test}");
        assert_eq!(steps(&long), steps(&short), "{test}");
        finds(&long, "<a ref='x'/>", "*Unknown*");
    }
}

#[test]
fn what_depends_on_the_document_is_computed_for_each() {
    let suffix = "<let name='suffix' value='string(/a/@suffix)'/>";
    for (declarations, test) in [
        (format!("{suffix}{KEY} use='concat(@id, $suffix)'/>"), "key('k', @ref, document('list.xml'))"),
        (format!("{suffix}<let name='all' value=\"doc('list.xml')//@id ! concat(., $suffix)\"/>"), "@ref = $all"),
    ] {
        let validator = with_list(&declarations, test, 10);
        finds(&validator, "<a ref='c7x' suffix='x'/>", "");
        finds(&validator, "<a ref='c7y' suffix='y'/>", "");
        finds(&validator, "<a ref='c7x' suffix='y'/>", "*Unknown*");
    }
}
