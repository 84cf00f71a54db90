//! Errors about the keys of `order by` and `group by`.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;

#[test]
fn an_error_about_a_key_points_at_that_key() {
    let context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
    for (clause, key, part) in [
        ("order by $p/@n,", "$p/name", "the order by key has more than one value; select one with [1]"),
        ("group by $n := $p/@n, $k :=", "$p/name", "the group by key has more than one value"),
        ("order by 1,", "if ($p/@n = 1) then 1 else 'a'", "xs:string"),
        ("order by", "map { 'n': $p }", "cannot be atomized"),
    ] {
        let text = format!("for $p in (<p n='1'><name/><name/></p>, <p n='2'/>) {clause}\n  {key}\nreturn $p");
        let query = Query::compile(&text, &Options::default(), &NoResolver).unwrap();
        let error = query.run(&context).unwrap_err();
        assert!(error.message.contains(part), "{text}: {error}");
        assert_eq!(error.location.as_ref().map(|at| (at.line, at.column)), Some((2, 3)), "{text}: {error}");
    }
}
