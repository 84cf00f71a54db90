// Preferences, tabs and history in the browser's local storage. Credentials are never stored.

const PREFIX = "phoenixmldb.";
const PREFERENCES = ["split", "theme"];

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

/** Removes all that the next user of the browser must not see. A key is removed unless it is listed as a preference. */
export function forgetUserData() {
  try {
    const kept = PREFERENCES.map((key) => PREFIX + key);
    for (const key of Object.keys(localStorage)) {
      if (key.startsWith(PREFIX) && !kept.includes(key)) localStorage.removeItem(key);
    }
  } catch {
    // Storage is disabled, so it holds nothing.
  }
}
