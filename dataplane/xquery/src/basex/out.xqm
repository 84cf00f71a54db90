(:~ White space characters. :)
module namespace _ = 'urn:phoenixmldb:basex:out';

declare function _:cr() as xs:string { '&#13;' };
declare function _:nl() as xs:string { '&#10;' };
declare function _:tab() as xs:string { '&#9;' };
