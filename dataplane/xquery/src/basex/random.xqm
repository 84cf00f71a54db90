(:~ Random values. A seed gives repeatable values, but not those of BaseX. :)
module namespace _ = 'urn:phoenixmldb:basex:random';

declare %private function _:fail($code as xs:string, $message as xs:string) {
  error(QName('http://basex.org/modules/random', 'random:' || $code), $message)
};

declare function _:uuid() as xs:string { dbxml:uuid() };
declare function _:double() as xs:double { random-number-generator(dbxml:uuid())?number };
declare function _:integer() as xs:integer { _:integer(4294967296) - 2147483648 };

declare function _:integer($limit as xs:integer) as xs:integer {
  if ($limit > 0) then xs:integer(_:double() * $limit) else _:fail('bounds', 'the limit must be positive')
};

declare function _:seeded-double($seed as xs:integer, $count as xs:integer) as xs:double* {
  if ($count < 0) then _:fail('negative', 'the count must not be negative')
  else (1 to $count) ! random-number-generator($seed || ' ' || .)?number
};
declare function _:seeded-integer($seed, $count) as xs:integer* { _:seeded-integer($seed, $count, 4294967296) ! (. - 2147483648) };
declare function _:seeded-integer($seed, $count, $limit as xs:integer) as xs:integer* {
  if ($limit > 0) then _:seeded-double($seed, $count) ! xs:integer(. * $limit) else _:fail('bounds', 'the limit must be positive')
};
declare function _:seeded-permutation($seed as xs:integer, $items) { random-number-generator($seed)?permute($items) };

(:~ The Box-Muller transform. :)
declare function _:gaussian($count as xs:integer) as xs:double* {
  (1 to $count) ! (math:sqrt(-2 * math:log(1 - _:double())) * math:cos(2 * math:pi() * _:double()))
};
