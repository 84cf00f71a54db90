(:~ The edition as JSON. :)
module namespace api = "urn:edition:api";

import module namespace fables = "urn:edition:fables";
import module namespace layout = "urn:edition:layout";
import module namespace notes = "urn:edition:notes";

declare namespace tei = "http://www.tei-c.org/ns/1.0";

declare
  %rest:GET
  %rest:path("/api/fables")
  %rest:query-param("q", "{$search}", "")
  %rest:query-param("animal", "{$animal}", "")
  %rest:query-param("theme", "{$theme}", "")
  %rest:query-param("page", "{$page}", 1)
  %output:method("json")
function api:search($search as xs:string, $animal as xs:string, $theme as xs:string, $page as xs:integer) {
  let $filters := map { "animal": $animal, "theme": $theme }
  let $total := count(fables:search($search, $filters))
  return map {
    "total": $total,
    "pages": fables:page-count($total),
    "fables": array { fables:page($search, $filters, $page) ! api:summary(.) }
  }
};

declare
  %rest:GET
  %rest:path("/api/fables/{$id}")
  %output:method("json")
function api:details($id as xs:string) {
  let $fable := fables:get($id)
  return
    if ($fable) then
      api:summary($fable)
      => map:put("moral", fables:moral($fable))
      => map:put("notes", array {
        notes:list($fable/@xml:id) ! map { "when": string(@when), "user": @user/string(), "text": string() }
      })
    else (
      (: web:error would show the application's error page, which is HTML. :)
      web:response-header(map {}, map {}, map { "status": 404 }),
      map { "error": "there is no fable " || $id }
    )
};

declare
  %rest:GET
  %rest:path("/api/suggestions")
  %rest:query-param("q", "{$search}", "")
  %output:method("json")
function api:suggestions($search as xs:string) {
  array { fables:suggestions($search) }
};

declare %private function api:summary($fable as element(tei:TEI)) as map(*) {
  map {
    "id": string($fable/@xml:id),
    "title": fables:title($fable),
    "animals": array { fables:terms($fable, "animal") },
    "themes": array { fables:terms($fable, "theme") },
    "url": layout:url("fables/" || $fable/@xml:id)
  }
};
