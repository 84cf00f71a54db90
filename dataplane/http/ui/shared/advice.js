// The server words its advice for the command line. This rewords it for the console.

const SEE_CLUSTER = "the Cluster screen shows the state of the nodes and shards";

/** Takes the place of advice that names a command. @type {Record<string, string>} */
const BY_CODE = {
  CLOCK_UNAVAILABLE: `a query can still run with the consistency Stale, under Options; ${SEE_CLUSTER}`,
  CONTAINER_NOT_FOUND: "the Documents screen lists the containers that you may use",
  DEADLINE_EXCEEDED: `try again; ${SEE_CLUSTER}`,
  DOCUMENT_EXISTS: "choose another name, or allow the existing document to be replaced",
  NO_QUORUM:
    `open the console on another node, or run a query with the consistency Stale, under Options; ${SEE_CLUSTER}`,
  STANDBY: "open the console on the primary to make changes, or to read with the consistency Strong",
  TIMESTAMP_TOO_OLD: "this version is no longer retained",
  UNAUTHENTICATED: "check the user name and password, or the API key; an administrator can reset them",
};

/** Phrases in messages and advice that have an equivalent here. @type {[RegExp, string][]} */
const PHRASES = [
  [/phoenixmldb-cluster module put FILE/, "store it on the Modules screen"],
  [/, or --container orders/, ", or choose a default container under Options"],
  [/create one with phoenixmldb-cluster index create/, "create one on the Documents screen:"],
  [/use put --binary, or \?binary=true in HTTP/, "upload it as a file"],
  [/container info names the schemas/, "the container's Settings name its schemas"],
  [/^log in with phoenixmldb-cluster login NAME; or, /, "sign in, or, "],
  [/, for example with: phoenixmldb-cluster login --oidc/, " by signing in again"],
  [/run: phoenixmldb-cluster oidc map .*/, "map a group to a role on the Access screen"],
  [/: phoenixmldb-cluster oidc (ls|add --help)$/, " on the Access screen"],
  [/(retry in 10 seconds), then run: phoenixmldb-cluster doctor/, "$1"],
  [/^GET \/v1\/\w+ lists the/, "the Modules screen lists the"],
];

const COMMAND = /phoenixmldb-(cluster|admin|server) |\bcurl\b|(^|[\s(])--[a-z]/;
const CLUSTER_COMMAND = /phoenixmldb-cluster (status|shards|ready|members|queries)\b/;
/** Only an operator can admit a host or a proxy, and not from a console that is shut out. */
export const ADMISSION = /phoenixmldb-cluster allow |--trusted-proxies /;

/** @param {string} text */
export function reword(text) {
  return PHRASES.reduce((result, [phrase, replacement]) => result.replace(phrase, replacement), text);
}

/** @param {string} code @param {string} help */
export function consoleAdvice(code, help) {
  // The name of a setting is enough without its flag.
  const text = reword(help).replace(/ \(--[a-z-]+\)/g, "");
  if (!COMMAND.test(text) || ADMISSION.test(text)) return text;
  if (Object.hasOwn(BY_CODE, code)) return BY_CODE[code];
  const kept = text.split("; ").filter((clause) => !COMMAND.test(clause));
  if (CLUSTER_COMMAND.test(text)) return [...kept, SEE_CLUSTER].join("; ");
  if (kept.length > 0 || code === "DOCUMENT_NOT_FOUND") return kept.join("; ");
  // The console cannot do everything, and a command is better than no advice.
  return `with the command-line client: ${text}`;
}
