(:~ A database is a container that has documents.

    A transaction cannot create or delete a container, so db:drop only empties it, and db:create stores a marker. The
    marker is binary, and therefore not part of the collection. :)
module namespace _ = 'urn:phoenixmldb:basex:db';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';
import module namespace web-library = 'urn:phoenixmldb:basex:web';
declare namespace host = 'urn:phoenixmldb:host';

declare %private variable $_:marker := '.database';

declare %private function _:fail($code as xs:string, $message as xs:string) {
  error(QName('http://basex.org/modules/db', 'db:' || $code), $message)
};

declare %private function _:segments($path as xs:string?) as xs:string* { tokenize($path, '[/\\]')[.] };

declare %private function _:uri($database as xs:string, $path as xs:string?) as xs:string {
  string-join(($database, _:segments($path)) ! encode-for-uri(.), '/')
};

declare %private function _:is-resource($uri as xs:string) as xs:boolean {
  contains($uri, '/') and (doc-available($uri) or (try { exists(dbxml:binary-doc($uri)) } catch err:FODC0002 { false() }))
};

(:~ As a URI, an empty name would mean the default container, and one with a slash a folder. :)
declare %private function _:checked($database as xs:string) as xs:string {
  if (matches($database, '^[^/\\:?*\s]+$')) then $database else _:fail('name', '"' || $database || '" is not the name of a database')
};

(:~ This includes the marker. :)
declare %private function _:resources($database as xs:string, $path as xs:string?) as xs:anyURI* {
  try { uri-collection(_:uri(_:checked($database), $path)) } catch err:FODC0002 { _:fail('open', $err:description) }
};

declare function _:get($database as xs:string) { collection($database) };
declare function _:open($database as xs:string) { collection($database) };

declare function _:get($database as xs:string, $path as xs:string?) {
  let $uri := _:uri($database, $path)
  return if (contains($uri, '/') and doc-available($uri)) then doc($uri) else collection($uri)
};
declare function _:open($database as xs:string, $path as xs:string?) { _:get($database, $path) };

declare function _:get-binary($database as xs:string, $path as xs:string) { dbxml:binary-doc(_:uri($database, $path)) };
declare function _:retrieve($database as xs:string, $path as xs:string) { _:get-binary($database, $path) };

declare function _:exists($database as xs:string) as xs:boolean {
  try { exists(collection(_:checked($database))) or exists(uri-collection($database)) } catch err:FODC0002 { false() }
};
declare function _:exists($database as xs:string, $path as xs:string) as xs:boolean {
  $path != $_:marker and _:is-resource(_:uri($database, $path))
};
declare function _:is-xml($database as xs:string, $path as xs:string) as xs:boolean { doc-available(_:uri($database, $path)) };
declare function _:is-raw($database as xs:string, $path as xs:string) as xs:boolean {
  _:exists($database, $path) and not(_:is-xml($database, $path))
};
declare function _:type($database as xs:string, $path as xs:string) as xs:string {
  if (_:is-xml($database, $path)) then 'xml'
  else if (_:exists($database, $path)) then 'binary'
  else error(xs:QName('err:FODC0002'), $database || ' has no resource ' || $path)
};
declare function _:content-type($database as xs:string, $path as xs:string) as xs:string {
  if (_:type($database, $path) = 'xml') then 'application/xml' else web-library:content-type($path)
};

declare function _:list() as xs:string* { dbxml:containers()[not(starts-with(., 'xquery-'))][_:exists(.)] };
declare function _:list($database as xs:string) as xs:string* { _:list($database, '') };
declare function _:list($database as xs:string, $path as xs:string?) as xs:string* {
  let $uri := _:uri($database, $path)
  for $found in if (_:is-resource($uri)) then $uri else _:resources($database, $path) ! substring-after(., '///')
  return web:decode-url(replace(substring-after($found, '/'), '\+', '%2B'))[. != $_:marker]
};

declare function _:name($node as node()) as xs:string {
  if (_:path($node)) then tokenize(document-uri(root($node)), '/')[4] else ()
};
declare function _:path($node as node()) as xs:string {
  let $name := dbxml:metadata($node, 'dbxml:name')
  return if ($name) then string($name) else _:fail('node', 'the node is not stored in a database')
};

declare function _:text($database as xs:string, $values as xs:string*) { collection($database)//text()[. = $values] };
declare function _:attribute($database as xs:string, $values as xs:string*) { collection($database)//@*[. = $values] };
declare function _:attribute($database as xs:string, $values as xs:string*, $name as xs:string) {
  collection($database)//@*[. = $values][name() = $name]
};

(:~ The documents of an input by their paths. It is a node, XML text, or a file or folder of the application. :)
declare %private function _:documents($base as xs:string, $input as item(), $path as xs:string?) as map(*)* {
  if ($input instance of node() or matches($input, '^\s*<')) then
    let $node := if ($input instance of node()) then $input else parse-xml(replace($input, '^\s+', ''))
    let $name := ($path[.], _:segments(document-uri($node))[last()])[1]
    return if ($name) then map:entry($name, $node) else _:fail('path', 'a constructed document needs a path')
  else
    let $uri := fn-library:file-uri($base, $input)
    let $files := host:files($uri)[.]
    return
      if (exists($files)) then
        for $file in $files[matches(., '\.xml$', 'i')]
        return map:entry($path || '/' || $file, doc($uri || '/' || string-join(_:segments($file) ! encode-for-uri(.), '/')))
      else map:entry(if (matches($path, '[^/]$')) then $path else $path || _:segments($input)[last()], doc($uri))
};

declare %private %updating function _:store-all($database as xs:string, $documents as map(*)*, $options as map(*)) {
  for $document in $documents
  let $uri := _:uri($database, map:keys($document))
  return dbxml:put($uri, $document?*, if (host:state('deleted ' || $uri)) then map {} else $options)
};

(:~ BaseX can have several documents at one path. Here the second one fails, instead of replacing the first. :)
declare %updating function _:add.from($base as xs:string, $database as xs:string, $input as item(), $path as xs:string?, $options) {
  _:store-all($database, _:documents($base, $input, $path), map { 'if-version': 0 })
};
declare %updating function _:add.from($base, $database, $input, $path) { _:add.from($base, $database, $input, $path, ()) };
declare %updating function _:add.from($base, $database, $input) { _:add.from($base, $database, $input, (), ()) };

declare %updating function _:put.from($base as xs:string, $database as xs:string, $input as item(), $path as xs:string, $options) {
  _:store-all($database, _:documents($base, $input, $path), map {})
};
declare %updating function _:put.from($base, $database, $input, $path) { _:put.from($base, $database, $input, $path, ()) };
declare %updating function _:replace.from($base, $database, $path, $input, $options) { _:put.from($base, $database, $input, $path, ()) };
declare %updating function _:replace.from($base, $database, $path, $input) { _:put.from($base, $database, $input, $path, ()) };

declare %updating function _:put-binary($database as xs:string, $input as item(), $path as xs:string) {
  let $bytes := typeswitch ($input)
    case xs:base64Binary | xs:hexBinary return $input
    default return host:utf-8(string($input))
  return dbxml:put(_:uri($database, $path), $bytes, map { 'media-type': web-library:content-type($path) })
};
declare %updating function _:store($database, $path, $input) { _:put-binary($database, $input, $path) };

declare %updating function _:delete($database as xs:string, $path as xs:string) {
  for $uri in _:list($database, $path) ! _:uri($database, .)
  (: A later db:add may take the path, although its condition refers to the state before the query. :)
  return (dbxml:delete($uri), host:set-state('deleted ' || $uri, true()))
};

declare %updating function _:rename($database as xs:string, $source as xs:string, $target as xs:string) {
  for $name in _:list($database, $source)
  let $below := substring-after($name, string-join(_:segments($source), '/'))
  return
    if (empty(_:segments($target || $below))) then _:fail('path', 'the new path of ' || $name || ' is empty')
    else dbxml:move(_:uri($database, $name), _:uri($database, $target || '/' || $below))
};

declare %updating function _:drop($database as xs:string) { for $uri in _:resources($database, ()) return dbxml:delete($uri) };

declare %updating function _:create.from($base as xs:string, $database as xs:string, $inputs as item()*, $paths as xs:string*, $options) {
  if (not(dbxml:containers() = $database)) then
    _:fail('name', 'the container ' || $database || ' does not exist; list it under "containers" in application.json')
  else if (exists($paths) and count($paths) != count($inputs)) then _:fail('args', 'each input needs one path')
  else (
    _:drop($database),
    dbxml:put(_:uri($database, $_:marker), host:utf-8($database)),
    for $input at $position in $inputs return _:store-all($database, _:documents($base, $input, $paths[$position]), map {})
  )
};
declare %updating function _:create.from($base, $database, $inputs, $paths) { _:create.from($base, $database, $inputs, $paths, ()) };
declare %updating function _:create.from($base, $database, $inputs) { _:create.from($base, $database, $inputs, (), ()) };
declare %updating function _:create.from($base, $database) { _:create.from($base, $database, (), (), ()) };

declare %updating function _:copy($database as xs:string, $target as xs:string) {
  if ($database = $target) then _:fail('conflict', 'the source and the target are the same database')
  else if (not(_:exists($database))) then _:fail('open', 'the database ' || $database || ' does not exist')
  else (
    _:create.from('', $target),
    for $name in _:list($database) return dbxml:copy(_:uri($database, $name), _:uri($target, $name), map { 'overwrite': true() })
  )
};
declare %updating function _:alter($database, $target) { _:copy($database, $target), _:drop($database) };

(:~ Indexes are always current, and commits are always durable. :)
declare %updating function _:optimize($database) { () };
declare %updating function _:optimize($database, $all) { () };
declare %updating function _:optimize($database, $all, $options) { () };
declare %updating function _:flush($database) { () };

declare %updating function _:output($items) { $items };
