// What the caller's grants allow, so that the console offers only what can succeed. The server enforces them.

/** @typedef {"get" | "put" | "delete" | "query" | "container"} Permission */

/** The label is empty in a grant on unlabeled documents. @type {{permissions: string[], pattern: string, label: string}[]} */
let grants = [];
/** @type {import("./types.js").Author | undefined} */
let author;

/** @param {import("./types.js").Caller} caller */
export function setCaller(caller) {
  author = caller.user ? { id: caller.user, name: caller.name } : undefined;
  grants = (caller.open ? ["*"] : caller.grants).map((grant) => {
    const [permissions, pattern = "*", label = ""] = grant.split(/[:@]/);
    return { permissions: permissions.split(","), pattern, label };
  });
}

/** The author of the versions that the caller writes. */
export function callerAsAuthor() {
  return author;
}

export function isAdministrator() {
  return grants.some(({ permissions }) => permissions.includes("admin") || permissions.includes("*"));
}

/**
 * @param {Permission} permission
 * @param {string} [container] Without one, a grant on any container counts.
 * @param {string} [label] Empty for unlabeled documents. Without one, a grant on any documents counts.
 */
export function may(permission, container, label) {
  return grants.some(({ permissions, pattern, label: granted }) => {
    const fits = container === undefined || container === pattern ||
      (pattern.endsWith("*") && container.startsWith(pattern.slice(0, -1)));
    const isOnCode = container?.startsWith("xquery-") && !["", "*"].includes(granted);
    const covers = label === undefined || granted === label || granted === "*" || isAdministrator();
    return fits && !isOnCode && covers && permissions.some((name) => name === permission || name === "*");
  });
}

/** What affects a whole container needs all its labels. @param {Permission} permission @param {{name: string, labels?: string[]}} container */
export function mayOnAllLabels(permission, { name, labels = [] }) {
  return ["", ...labels].every((label) => may(permission, name, label));
}
