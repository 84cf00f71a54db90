// Addresses within the console: `#screen?name=value`.

/** @param {string} screen @param {Record<string, string | undefined>} parameters */
export function route(screen, parameters = {}) {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) if (value) search.set(name, value);
  return `#${screen}${search.size ? "?" : ""}${search}`;
}

/** @param {string} hash */
export function parseRoute(hash) {
  const [screen, ...search] = hash.slice(1).split("?");
  return { screen, parameters: new URLSearchParams(search.join("?")) };
}

/** Opens a document in its folder. @param {string} container @param {string} name */
export function documentRoute(container, name) {
  return route("documents", { container, folder: name.slice(0, name.lastIndexOf("/") + 1), name });
}
