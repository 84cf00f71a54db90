(:~ Message authentication codes. :)
module namespace _ = 'urn:phoenixmldb:basex:crypto';
import module namespace convert = 'urn:phoenixmldb:basex:convert';

declare %private function _:fail($code as xs:string, $message as xs:string) {
  error(QName('http://expath.org/ns/crypto', 'crypto:' || $code), $message)
};

declare %private function _:hex($value as xs:anyAtomicType) as xs:hexBinary {
  typeswitch ($value)
    case xs:base64Binary | xs:hexBinary return xs:hexBinary($value)
    default return convert:string-to-hex($value)
};

(:~ RFC 2104. dbxml:hmac does not offer MD5, but applications have stored codes that were made with it. :)
declare %private function _:hmac-md5($value as xs:hexBinary, $key as xs:hexBinary) as xs:hexBinary {
  let $bytes := convert:binary-to-integers(if (string-length(string($key)) > 128) then hash($key, 'MD5') else $key)
  return fold-left((54, 92), $value, function($message, $pad) {
    let $block :=
      for $byte in subsequence(($bytes, (1 to 64) ! 0), 1, 64)
      return sum((1, 2, 4, 8, 16, 32, 64, 128)[($byte idiv . + $pad idiv .) mod 2 = 1])
    return hash(xs:hexBinary(convert:integers-to-hex($block) || $message), 'MD5')
  })
};

declare function _:hmac($value, $key, $algorithm) { _:hmac($value, $key, $algorithm, 'base64') };
declare function _:hmac($value as xs:anyAtomicType, $key as xs:anyAtomicType, $algorithm as xs:string, $encoding as xs:string) {
  let $code :=
    if (upper-case($algorithm) = 'MD5') then _:hmac-md5(_:hex($value), _:hex($key))
    else try { dbxml:hmac($value, $key, replace(upper-case($algorithm), '^SHA-?', 'SHA-')) }
    catch err:FOHA0001 { _:fail('CX0013', 'the algorithm must be md5, sha1, sha256, sha384 or sha512') }
  return switch (lower-case($encoding))
    case 'hex' return string($code)
    case 'base64' case '' return string(xs:base64Binary($code))
    default return _:fail('CX0014', 'the encoding must be base64 or hex')
};
