(:~ The home page: the search form, the facets and one page of results. :)
module namespace results = "urn:edition:results";

import module namespace fables = "urn:edition:fables";
import module namespace layout = "urn:edition:layout";

declare namespace tei = "http://www.tei-c.org/ns/1.0";

declare function results:page($search as xs:string, $filters as map(*), $wanted-page as xs:integer) as element(html) {
  let $total := count(fables:search($search, $filters))
  let $page-count := fables:page-count($total)
  let $page := max((1, min(($wanted-page, $page-count))))
  (: Every link on the page changes one of these parameters, and keeps the others. :)
  let $parameters := map:put($filters, "q", $search)
  return layout:page($search[.], (
    <div class="opening">
      <h1>Small creatures, <em>long memories</em></h1>
      <p>Old fables of foxes, crows and lions, briefly retold.</p>
      { results:form($search, $filters) }
      <script type="module" src="{ layout:url('static/suggestions.js') }"/>
    </div>,
    <div class="catalog">
      <nav class="facets" aria-label="Filters">{
        results:facet("Animals", "animal", fables:facet($search, $filters, "animal"), $parameters),
        results:facet("Themes", "theme", fables:facet($search, $filters, "theme"), $parameters)
      }</nav>
      <section aria-label="Results">{
        results:summary($total, $parameters),
        if ($total > 0) then
          <ol class="cards">{ fables:page($search, $filters, $page) ! results:card(., $search) }</ol>
        else
          results:nothing-found($search),
        if ($page-count > 1) then results:pager($page, $page-count, $parameters) else ()
      }</section>
    </div>
  ))
};

declare %private function results:form($search as xs:string, $filters as map(*)) as element(form) {
  <form role="search" action="{ layout:url('') }">
    <input type="search" name="q" value="{ $search }" maxlength="200" aria-label="Search the fables"
      placeholder="Try river or hungry" list="suggestions" autocomplete="off"/>
    <datalist id="suggestions" data-source="{ layout:url('api/suggestions') }"/>
    {
      for $facet in map:keys($filters)
      where $filters($facet)
      return <input type="hidden" name="{ $facet }" value="{ $filters($facet) }"/>
    }
    <button>Search</button>
  </form>
};

(:~ Links to the completions of the search that have hits, for visitors who stopped in the middle of a word. :)
declare %private function results:nothing-found($search as xs:string) as element(div) {
  let $suggestions := fables:suggestions($search)[exists(fables:search(., map { "animal": "", "theme": "" }))]
  return
    <div class="empty">
      <p>Nothing was found, and it was probably sour anyway. Try fewer or other words.</p>
      {
        if (exists($suggestions)) then
          <ul class="keywords" aria-label="Suggestions">{
            $suggestions ! <li><a href="{ layout:url('', map { 'q': . }) }">{ . }</a></li>
          }</ul>
        else ()
      }
    </div>
};

(:~ A link for each term. That of the selected term removes the filter. :)
declare %private function results:facet(
  $heading as xs:string, $facet as xs:string, $counts as map(*)*, $parameters as map(*)
) as element(div)? {
  if (exists($counts)) then
    <div>
      <h2 class="label">{ $heading }</h2>
      <ul>{
        for $entry in $counts
        let $is-selected := $entry?term = $parameters($facet)
        let $url := layout:url("", map:put($parameters, $facet, if ($is-selected) then "" else $entry?term))
        return
          <li>
            <a href="{ $url }" aria-current="{ $is-selected }">{ $entry?term || " " }<span>{ $entry?count }</span></a>
          </li>
      }</ul>
    </div>
  else ()
};

declare %private function results:summary($count as xs:integer, $parameters as map(*)) as element(div) {
  let $criteria := ($parameters?q[.] ! ("“" || . || "”"), $parameters?animal, $parameters?theme)[.]
  return
    <div class="summary">
      <h2>{ string-join(($count || (if ($count = 1) then " fable" else " fables"), $criteria), " · ") }</h2>
      { if (exists($criteria)) then <a href="{ layout:url('') }">Show all</a> else () }
    </div>
};

declare %private function results:card($fable as element(tei:TEI), $search as xs:string) as element(li) {
  let $url := layout:url("fables/" || $fable/@xml:id, map { "q": $search })
  let $snippet := fables:snippet($fable, $search)
  return
    <li>
      { layout:illustration($fable) }
      <div>
        { layout:number($fable) }
        <h3><a href="{ $url }">{ fables:title($fable) }</a></h3>
        <p>{ if ($snippet) then $snippet/node() else <i>{ fables:moral($fable) }</i> }</p>
      </div>
    </li>
};

declare %private function results:pager(
  $current as xs:integer, $count as xs:integer, $parameters as map(*)
) as element(nav) {
  <nav class="pager" aria-label="Pages">{
    for $page in 1 to $count
    return
      <a href="{ layout:url('', map:put($parameters, 'page', $page)) }" aria-label="Page { $page }"
        aria-current="{ if ($page = $current) then 'page' else 'false' }">{ $page }</a>
  }</nav>
};
