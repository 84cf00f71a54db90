(:~ The clock does not advance during a query, so these functions measure nothing. :)
module namespace _ = 'urn:phoenixmldb:basex:prof';
import module namespace convert = 'urn:phoenixmldb:basex:convert';

declare function _:current-ms() as xs:integer { convert:dateTime-to-integer(current-dateTime()) };
declare function _:current-ns() as xs:integer { _:current-ms() * 1000000 };
declare function _:dump($items) { trace($items)[false()] };
declare function _:dump($items, $label as xs:string) { trace($items, $label)[false()] };
declare function _:time($items) { $items };
declare function _:time($items, $label) { $items };
declare function _:void($items) { () };
