(:~ Reads the files of the application by URI. :)
module namespace _ = 'urn:phoenixmldb:basex:fetch';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';
import module namespace web-library = 'urn:phoenixmldb:basex:web';
declare namespace host = 'urn:phoenixmldb:host';

(:~ The URI of an input that is a node, XML text or a path, if it is a whole file or stored document. :)
declare function _:location($base as xs:string, $input as item()) as xs:string? {
  if ($input instance of node()) then document-uri($input)[doc-available(.)][doc(.) is $input] ! string()
  else if (matches($input, '^\s*<')) then ()
  else fn-library:file-uri($base, $input)
};

(:~ Such an input as a document. :)
declare function _:input($base as xs:string, $input as item()) as document-node() {
  typeswitch ($input)
    case document-node() return $input
    case node() return document { $input }
    default return if (matches($input, '^\s*<')) then parse-xml(replace($input, '^\s+', '')) else doc(_:location($base, $input))
};

declare function _:doc.from($base, $uri) { doc(fn-library:file-uri($base, $uri)) };
declare function _:xml.from($base, $uri) { _:doc.from($base, $uri) };
declare function _:text.from($base, $uri) { unparsed-text(fn-library:file-uri($base, $uri)) };
declare function _:text.from($base, $uri, $encoding) { unparsed-text(fn-library:file-uri($base, $uri), $encoding) };
declare function _:binary.from($base, $uri) { dbxml:binary-doc(fn-library:file-uri($base, $uri)) };
declare function _:binary-doc($bytes) { parse-xml(host:decode(xs:base64Binary($bytes), ())) };
declare function _:xml-binary($bytes) { _:binary-doc($bytes) };
declare function _:content-type($uri) { web-library:content-type($uri) };
