(:~ Functions on sequences. :)
module namespace _ = 'urn:phoenixmldb:basex:util';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';

declare function _:chars($text) { fn-library:characters($text) };
declare function _:ddo($nodes as node()*) { $nodes | () };
declare function _:init($items) { fn-library:trunk($items) };
declare function _:item($items, $position as xs:double) { $items[$position] };
declare function _:last($items) { $items[last()] };
declare function _:or($items, $default) { if (exists($items)) then $items else $default };
declare function _:range($items, $first as xs:double, $last as xs:double) {
  subsequence($items, ceiling($first), floor($last) - ceiling($first) + 1)
};
declare function _:replicate($items, $count) { fn-library:replicate($items, $count) };
