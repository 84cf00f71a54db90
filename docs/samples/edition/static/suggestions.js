// Fills the list of the search box with completions as the visitor types.

const field = document.querySelector("input[list=suggestions]");
let pending;

field.addEventListener("input", async () => {
  // A late answer must not replace that of a later keystroke.
  pending?.abort();
  pending = new AbortController();
  const url = `${field.list.dataset.source}?${new URLSearchParams({ q: field.value })}`;
  try {
    const response = await fetch(url, { signal: pending.signal });
    const suggestions = response.ok ? await response.json() : [];
    // Option takes text, so markup that a visitor types is never interpreted.
    field.list.replaceChildren(...suggestions.map((text) => new Option(text, text)));
  } catch {
    // The search works without suggestions.
  }
});
