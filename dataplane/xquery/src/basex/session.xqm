(:~ A session is an element with an entry for each attribute. The state "session" has it once a request has changed it.
    The host is told each change at once. :)
module namespace _ = 'urn:phoenixmldb:basex:session';
declare namespace host = 'urn:phoenixmldb:host';

declare %private function _:encode($items) as element()* {
  for $item in $items
  return typeswitch ($item)
    case document-node() return <document>{ $item }</document>
    case node() return <node>{ $item }</node>
    case map(*) return <map>{ map:for-each($item, function($key, $value) { <entry>{ _:encode(($key, $value)) }</entry> }) }</map>
    case array(*) return <array>{ (1 to array:size($item)) ! <member>{ _:encode($item(.)) }</member> }</array>
    case function(*) return error(QName('http://basex.org/modules/session', 'session:set'), 'a session cannot hold a function')
    case xs:QName return <QName uri="{ namespace-uri-from-QName($item) }">{ $item }</QName>
    case xs:boolean return <boolean>{ $item }</boolean>
    case xs:integer return <integer>{ $item }</integer>
    case xs:decimal return <decimal>{ $item }</decimal>
    case xs:double return <double>{ $item }</double>
    case xs:float return <float>{ $item }</float>
    case xs:dateTime return <dateTime>{ $item }</dateTime>
    case xs:date return <date>{ $item }</date>
    case xs:time return <time>{ $item }</time>
    case xs:dayTimeDuration return <dayTimeDuration>{ $item }</dayTimeDuration>
    case xs:yearMonthDuration return <yearMonthDuration>{ $item }</yearMonthDuration>
    case xs:duration return <duration>{ $item }</duration>
    case xs:gYear return <gYear>{ $item }</gYear>
    case xs:gYearMonth return <gYearMonth>{ $item }</gYearMonth>
    case xs:gMonth return <gMonth>{ $item }</gMonth>
    case xs:gMonthDay return <gMonthDay>{ $item }</gMonthDay>
    case xs:gDay return <gDay>{ $item }</gDay>
    case xs:base64Binary return <base64Binary>{ $item }</base64Binary>
    case xs:hexBinary return <hexBinary>{ $item }</hexBinary>
    case xs:anyURI return <anyURI>{ $item }</anyURI>
    case xs:untypedAtomic return <untypedAtomic>{ $item }</untypedAtomic>
    default return <string>{ $item }</string>
};

declare %private function _:decode($elements as element()*) {
  for $element in $elements
  return switch (name($element))
    case 'document' return document { $element/node() }
    case 'node' return $element/(@* | node()) ! (. transform with {})
    case 'map' return map:merge($element/entry ! map:entry(_:decode(head(*)), _:decode(tail(*))))
    case 'array' return array:join($element/member ! [_:decode(*)])
    case 'QName' return QName($element/@uri, $element)
    case 'boolean' return xs:boolean($element)
    case 'integer' return xs:integer($element)
    case 'decimal' return xs:decimal($element)
    case 'double' return xs:double($element)
    case 'float' return xs:float($element)
    case 'dateTime' return xs:dateTime($element)
    case 'date' return xs:date($element)
    case 'time' return xs:time($element)
    case 'dayTimeDuration' return xs:dayTimeDuration($element)
    case 'yearMonthDuration' return xs:yearMonthDuration($element)
    case 'duration' return xs:duration($element)
    case 'gYear' return xs:gYear($element)
    case 'gYearMonth' return xs:gYearMonth($element)
    case 'gMonth' return xs:gMonth($element)
    case 'gMonthDay' return xs:gMonthDay($element)
    case 'gDay' return xs:gDay($element)
    case 'base64Binary' return xs:base64Binary($element)
    case 'hexBinary' return xs:hexBinary($element)
    case 'anyURI' return xs:anyURI($element)
    case 'untypedAtomic' return xs:untypedAtomic($element)
    default return string($element)
};

declare %private variable $_:saved := parse-xml(host:request('session'))/session;

declare %private function _:current() as element()? { (host:state('session'), if (host:state('session-closed')) then () else $_:saved)[1] };

declare %private function _:begin() {
  if (_:current()) then ()
  else (host:begin-session(string(current-dateTime())), host:set-state('session', <session created="{ current-dateTime() }"/>))
};

declare %private function _:change($name as xs:string, $entry as element()?) {
  let $session := <session created="{ _:created() }">{ _:current()/entry[@name != $name], $entry }</session>
  return (host:edit-session($name, $entry ! serialize(.), serialize($session)), host:set-state('session', $session))
};

(:~ An identifier is of use only if the next request has it too. :)
declare function _:id() as xs:string {
  _:begin(), host:request(if (host:state('session-closed')) then 'next-session-id' else 'session-id')
};

declare function _:created() as xs:dateTime { xs:dateTime((_:current()/@created, current-dateTime())[1]) };
declare function _:accessed() as xs:dateTime { current-dateTime() };
declare function _:names() as xs:string* { _:current()/entry/string(@name) };
declare function _:get($name) { _:get($name, ()) };

declare function _:get($name as xs:string, $default) {
  let $entry := _:current()/entry[@name = $name]
  return if ($entry) then _:decode($entry/*) else $default
};

declare function _:set($name as xs:string, $value) {
  let $entry := <entry name="{ $name }">{ _:encode($value) }</entry>
  return (_:begin(), _:change($name, $entry))
};

(:~ Another request may have set the attribute since this one began. :)
declare function _:delete($name as xs:string) { if (_:current()) then _:change($name, ()) else () };
declare function _:close() { host:close-session(), host:set-state('session', ()), host:set-state('session-closed', true()) };
