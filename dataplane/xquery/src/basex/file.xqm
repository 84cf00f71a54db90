(:~ Reads the files of the application, which appear below /APPLICATION/. That is also the working directory. :)
module namespace _ = 'urn:phoenixmldb:basex:file';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';
declare namespace host = 'urn:phoenixmldb:host';

declare %private function _:fail($code as xs:string, $message as xs:string) {
  error(QName('http://expath.org/ns/file', 'file:' || $code), $message)
};

declare %private function _:native($uri as xs:string) as xs:string {
  web:decode-url(replace($uri, '^file:/*', '/') => replace('\+', '%2B'))
};

declare function _:current-dir.from($base as xs:string) as xs:string { replace(_:native($base), '^(/[^/]*/).*', '$1') };
declare function _:base-dir.from($base as xs:string) as xs:string { _:native(resolve-uri('.', $base)) };

declare function _:path-to-uri.from($base as xs:string, $path as xs:string) as xs:string {
  let $encoded := if (starts-with($path, 'file:')) then $path else string-join(tokenize($path, '[/\\]+') ! encode-for-uri(.), '/')
  return fn-library:file-uri('file://' || _:current-dir.from($base), $encoded)
};

declare %private function _:below($base as xs:string, $path as xs:string) as xs:string* { host:files(_:path-to-uri.from($base, $path)) };

declare function _:exists.from($base, $path) as xs:boolean { exists(_:below($base, $path)) };
declare function _:is-file.from($base, $path) as xs:boolean { _:below($base, $path) = '' };
declare function _:is-dir.from($base, $path) as xs:boolean { _:below($base, $path) != '' };

declare function _:resolve-path.from($base, $path) as xs:string {
  let $native := _:native(_:path-to-uri.from($base, $path))
  return $native || '/'[not(ends-with($native, '/')) and _:is-dir.from($base, $path)]
};
declare function _:resolve-path.from($base, $path as xs:string, $from as xs:string) as xs:string {
  _:resolve-path.from($base, replace($from, '[^/]+$', '')[not(matches($path, '^(/|file:)'))] || $path)
};
declare function _:path-to-native.from($base, $path) as xs:string { _:resolve-path.from($base, $path) };
declare function _:parent.from($base, $path) as xs:string? { _:resolve-path.from($base, $path)[. != '/'] ! replace(., '[^/]+/?$', '') };
declare function _:name($path as xs:string) as xs:string { string(tokenize($path, '/')[.][last()]) };
declare function _:is-absolute($path as xs:string) as xs:boolean { matches($path, '^(/|file:/)') };
declare function _:path-separator() as xs:string { ':' };
declare function _:dir-separator() as xs:string { '/' };
declare function _:line-separator() as xs:string { '&#10;' };

declare function _:list.from($base, $folder) { _:list.from($base, $folder, false()) };
declare function _:list.from($base, $folder, $is-recursive) { _:list.from($base, $folder, $is-recursive, '*') };
declare function _:list.from($base, $folder as xs:string, $is-recursive as xs:boolean, $patterns as xs:string) as xs:string* {
  let $regex := replace($patterns, '[.\\+^$|(){}\[\]]', '\\$0') => translate('?', '.') => replace(' *, *', '|') => replace('\*', '.*')
  let $entries :=
    for $file in _:below($base, $folder)[.]
    let $segments := tokenize($file, '/')
    for $depth in 1 to (if ($is-recursive) then count($segments) else 1)
    where matches($segments[$depth], '^(' || $regex || ')$')
    return string-join(subsequence($segments, 1, $depth), '/') || '/'[$depth < count($segments)]
  return
    if (_:is-dir.from($base, $folder)) then distinct-values($entries) else _:fail('no-dir', 'the application has no folder ' || $folder)
};
declare %private function _:paths($base, $folder, $is-recursive) {
  let $prefix := _:resolve-path.from($base, $folder)
  return _:list.from($base, $folder, $is-recursive) ! ($prefix || .)
};
declare function _:children.from($base, $folder) { _:paths($base, $folder, false()) };
declare function _:descendants.from($base, $folder) { _:paths($base, $folder, true()) };

declare %private function _:existing($base as xs:string, $path as xs:string) as xs:string {
  if (_:is-file.from($base, $path)) then _:path-to-uri.from($base, $path)
  else if (_:is-dir.from($base, $path)) then _:fail('is-dir', $path || ' is a folder')
  else _:fail('not-found', 'the application has no file ' || $path || '; add it to its folder, and deploy again')
};

declare function _:read-binary.from($base, $path) { dbxml:binary-doc(_:existing($base, $path)) };
declare function _:read-text.from($base, $path) { unparsed-text(_:existing($base, $path)) };
declare function _:read-text.from($base, $path, $encoding) { unparsed-text(_:existing($base, $path), $encoding) };
declare function _:read-text-lines.from($base, $path) { unparsed-text-lines(_:existing($base, $path)) };
declare function _:read-text-lines.from($base, $path, $encoding) { unparsed-text-lines(_:existing($base, $path), $encoding) };
declare function _:size.from($base, $path) as xs:integer {
  if (_:is-dir.from($base, $path)) then 0 else string-length(string(xs:hexBinary(_:read-binary.from($base, $path)))) idiv 2
};
