(:~ Log messages go where those of fn:trace do. :)
module namespace _ = 'urn:phoenixmldb:basex:admin';

declare function _:write-log($message) { _:write-log($message, 'INFO') };
declare function _:write-log($message as xs:string, $type as xs:string) { trace($message, $type)[false()] };
