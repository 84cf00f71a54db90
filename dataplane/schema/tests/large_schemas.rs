//! Large XML Schemas, which validate on threads of their own.

use crate::support::{ORDER, ORDER_XSD, compile, context, finds, report, xsd};
use phoenixmldb_schema::{Context, Validator, Violation};
use phoenixmldb_xdm::{ParseOptions, QName, QueryBudget};
use std::collections::HashSet;
use std::sync::{Arc, Mutex};

/// Orders, and the elements `e0` and so on with any content.
fn large() -> Validator {
    let elements = String::from_iter((0..500).map(|n| format!("<xs:element name='e{n}'/>")));
    let main = xsd(&format!("<xs:import namespace='urn:orders' schemaLocation='order'/>{elements}"));
    compile(&main, &[("order", ORDER_XSD)]).unwrap()
}

#[test]
fn callers_share_one_copy_instead_of_compiling_their_own() {
    let (validator, document) = (large(), format!("<e0>{}</e0>", "<e1/>".repeat(10_000)));
    // A copy belongs to one thread, which reveals itself by checking the deadline.
    let threads = Arc::new(Mutex::new(HashSet::new()));
    for _ in 0..3 {
        let threads = threads.clone();
        let is_late = move || {
            threads.lock().unwrap().insert(std::thread::current().id());
            false
        };
        let context = Context { budget: Some(QueryBudget::new(u64::MAX, Some(Box::new(is_late))).into()), ..context() };
        let validate = || validator.validate_text(document.as_bytes(), &ParseOptions::default(), &context);
        assert!(std::thread::scope(|scope| scope.spawn(validate).join()).unwrap().unwrap().is_valid());
    }
    assert_eq!(threads.lock().unwrap().len(), 1);
    let context = Context { budget: Some(QueryBudget::new(100, None).into()), ..context() };
    let stopped = validator.validate_text(document.as_bytes(), &ParseOptions::default(), &context).unwrap();
    assert_eq!(stopped.violations[0].code, Violation::LIMIT);
}

#[test]
fn a_stalled_document_does_not_hold_up_others() {
    let validator = large();
    let streamed = validator.validate_events(false, &context(), |sink| {
        sink.start_element(&QName::local("e0"))?;
        sink.text(&"a".repeat(1 << 20))?;
        finds(&validator, "<other/>", "*[cvc-elt.1]");
        sink.end_element()
    });
    assert!(streamed.unwrap().1.is_valid());
}

#[test]
fn reports_stay_the_same_while_copies_are_added_and_replaced() {
    let (validator, wrong) = (large(), ORDER.replace("B-2", "b"));
    let expected = report(&compile(ORDER_XSD, &[]).unwrap(), &wrong);
    let check = |thread: usize| {
        for round in 0..4 {
            let padding = "x".repeat(200);
            let names = String::from_iter((0..5_000).map(|n| format!("<n{thread}-{round}-{n}{padding}/>")));
            assert!(report(&validator, format!("<e0>{names}</e0>")).unwrap().is_valid());
            assert_eq!(report(&validator, &wrong), expected);
        }
    };
    std::thread::scope(|scope| (0..3).for_each(|thread| drop(scope.spawn(move || check(thread)))));
}
