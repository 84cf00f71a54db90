(:~ Validation through dbxml:validate, which recognizes the language of a schema. :)
module namespace _ = 'urn:phoenixmldb:basex:validate';
import module namespace fetch = 'urn:phoenixmldb:basex:fetch';

declare function _:xsd-info.from($base as xs:string, $input as item(), $schema as item()) as xs:string* {
  try {
    let $location := fetch:location($base, $schema)
    let $report := dbxml:validate(fetch:input($base, $input), if ($location) then $location else fetch:input($base, $schema))
    return $report?violations?* ! (?path || ': ' || ?reason)
  } catch err:FODC0006 | *:PXSC0001 { $err:description }
};

declare function _:xsd.from($base, $input, $schema) {
  for $first in head(_:xsd-info.from($base, $input, $schema))
  return error(QName('http://basex.org/modules/validate', 'validate:error'), $first)
};

declare function _:xsd-report.from($base, $input, $schema) as element(report) {
  let $messages := _:xsd-info.from($base, $input, $schema) ! <message level="Error">{ . }</message>
  return <report><status>{ if ($messages) then 'invalid' else 'valid' }</status>{ $messages }</report>
};

declare function _:rng.from($base, $input, $schema) { _:xsd.from($base, $input, $schema) };
declare function _:rng-info.from($base, $input, $schema) { _:xsd-info.from($base, $input, $schema) };
declare function _:rng-report.from($base, $input, $schema) { _:xsd-report.from($base, $input, $schema) };
