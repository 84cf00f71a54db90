(:~ Conversions of text, bytes, numbers and times. :)
module namespace _ = 'urn:phoenixmldb:basex:convert';
declare namespace host = 'urn:phoenixmldb:host';

declare %private variable $_:digits := '0123456789abcdefghijklmnopqrstuvwxyz';
declare %private variable $_:long-values := 18446744073709551616;
declare %private variable $_:epoch := xs:dateTime('1970-01-01T00:00:00Z');
declare %private variable $_:millisecond := xs:dayTimeDuration('PT0.001S');

declare %private function _:fail($code as xs:string, $message as xs:string) {
  error(QName('http://basex.org/modules/convert', 'convert:' || $code), $message)
};

declare function _:binary-to-string($bytes) as xs:string { _:binary-to-string($bytes, ()) };
declare function _:binary-to-string($bytes, $encoding as xs:string?) as xs:string {
  try { host:decode(xs:base64Binary($bytes), $encoding) }
  catch err:FOUT1190 { _:fail(if (starts-with($err:description, 'unknown encoding')) then 'encoding' else 'string', $err:description) }
};
declare function _:string-to-base64($text as xs:string) as xs:base64Binary { host:utf-8($text) };
declare function _:string-to-hex($text as xs:string) as xs:hexBinary { xs:hexBinary(host:utf-8($text)) };

declare function _:binary-to-integers($bytes) as xs:integer* {
  let $digits := string-to-codepoints(string(xs:hexBinary($bytes))) ! (if (. < 65) then . - 48 else . - 55)
  for $position in 1 to count($digits) idiv 2
  return 16 * $digits[2 * $position - 1] + $digits[2 * $position]
};
declare function _:binary-to-bytes($bytes) as xs:byte* { _:binary-to-integers($bytes) ! xs:byte((. + 128) mod 256 - 128) };
declare function _:integers-to-hex($numbers as xs:integer*) as xs:hexBinary {
  xs:hexBinary(string-join($numbers ! substring(_:integer-to-base(. mod 256 + 512, 16), 2)))
};
declare function _:integers-to-base64($numbers) as xs:base64Binary { xs:base64Binary(_:integers-to-hex($numbers)) };
declare function _:bytes-to-hex($bytes) { _:integers-to-hex($bytes) };
declare function _:bytes-to-base64($bytes) { _:integers-to-base64($bytes) };

(:~ A negative number is written as its unsigned 64-bit value. :)
declare function _:integer-to-base($number as xs:integer, $base as xs:integer) as xs:string {
  if ($base < 2 or $base > 36) then _:fail('base', 'the base must be from 2 to 36')
  else if ($number < 0) then _:integer-to-base(xs:long($number) + $_:long-values, $base)
  else (if ($number >= $base) then _:integer-to-base($number idiv $base, $base) else '') || substring($_:digits, $number mod $base + 1, 1)
};

declare function _:integer-from-base($text as xs:string, $base as xs:integer) as xs:integer {
  if ($base < 2 or $base > 36) then _:fail('base', 'the base must be from 2 to 36')
  else fold-left(string-to-codepoints(lower-case($text)), 0, function($number, $digit) {
    let $position := index-of(string-to-codepoints($_:digits), $digit)[. <= $base]
    return
      if ($position) then ($number * $base + $position - 1) mod $_:long-values
      else _:fail('integer', codepoints-to-string($digit) || ' is not a digit of base ' || $base)
  }) ! (if (. castable as xs:long) then . else . - $_:long-values)
};

declare function _:integer-to-dateTime($ms as xs:integer) as xs:dateTime { $_:epoch + $ms * $_:millisecond };
declare function _:dateTime-to-integer($time as xs:dateTime) as xs:integer { xs:integer(($time - $_:epoch) div $_:millisecond) };
