// Preferences, tabs and history in the browser's local storage. Credentials are never stored.

const PREFIX = "phoenixmldb.";

/**
 * @template T
 * @param {string} key @param {T} fallback Used if the value is missing, corrupt or of another type.
 * @returns {T}
 */
export function load(key, fallback) {
  try {
    const value = JSON.parse(localStorage.getItem(PREFIX + key) ?? "null");
    const fits = value !== null && typeof value === typeof fallback && Array.isArray(value) === Array.isArray(fallback);
    return fits ? value : fallback;
  } catch {
    return fallback;
  }
}

/** @param {string} key @param {unknown} value @returns {boolean} False if storage is full or disabled. */
export function save(key, value) {
  try {
    localStorage.setItem(PREFIX + key, JSON.stringify(value));
    return true;
  } catch {
    return false;
  }
}
