(:~ Hashes, which BaseX returns in Base64. :)
module namespace _ = 'urn:phoenixmldb:basex:hash';

declare function _:hash($value as xs:anyAtomicType, $algorithm as xs:string) as xs:base64Binary {
  try { xs:base64Binary(hash($value, $algorithm)) }
  catch err:FOHA0001 { error(QName('http://basex.org/modules/hash', 'hash:algorithm'), $err:description) }
};
declare function _:md5($value) { _:hash($value, 'MD5') };
declare function _:sha1($value) { _:hash($value, 'SHA-1') };
declare function _:sha256($value) { _:hash($value, 'SHA-256') };
