(:~ An updating expression can have a value here, so output needs no cache. :)
module namespace _ = 'urn:phoenixmldb:basex:update';

declare %updating function _:output($items) { $items };

(:~ The actions have no declared type, because function(*) excludes updating functions. :)
declare %updating function _:for-each($items, $action) { for $item in $items return invoke updating $action($item) };

declare %updating function _:for-each-pair($first, $second, $action) {
  for $position in 1 to min((count($first), count($second)))
  return invoke updating $action($first[$position], $second[$position])
};

declare %updating function _:map-for-each($map as map(*), $action) {
  for $key in map:keys($map) return invoke updating $action($key, $map($key))
};
