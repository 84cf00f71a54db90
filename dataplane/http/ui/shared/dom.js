// Builds elements. Strings always become text nodes, so nothing from the database is ever parsed as markup.

/** @typedef {Node | string | number | false | null | undefined} Child */
/** @typedef {Child | Child[]} Children */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => unknown)>} Attributes */

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string | Attributes} attributes A class list, or attributes and `onEVENT` listeners.
 * @param {Children[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, attributes = "", ...children) {
  const element = document.createElement(tag);
  setAttributes(element, typeof attributes === "string" ? { class: attributes || undefined } : attributes);
  fill(element, ...children);
  return element;
}

/** @param {string} tag @param {Attributes} attributes @param {Children[]} children */
export function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  setAttributes(element, attributes);
  fill(element, ...children);
  return element;
}

/** @param {Element} element @param {Attributes} attributes */
function setAttributes(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice("on".length), value);
    else if (name.startsWith("aria-") && value !== undefined) element.setAttribute(name, String(value));
    else if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : String(value));
  }
}

/** Replaces the children of an element. @param {Element} element @param {Children[]} children */
export function fill(element, ...children) {
  const fragment = document.createDocumentFragment();
  for (const child of children.flat()) {
    if (child instanceof Node) fragment.append(child);
    else if (child || child === 0) fragment.append(String(child));
  }
  element.replaceChildren(fragment);
}

/**
 * Like `fill`, but reuses existing nodes, so that a live view keeps its focus, selection and scroll position.
 * Listeners are not carried over: attach them to `element`.
 * @param {Element} element @param {Children[]} children
 */
export function patch(element, ...children) {
  patchChildren(element, h("div", "", ...children));
}

/** @param {Element} current @param {Element} wanted */
function patchChildren(current, wanted) {
  const children = [...wanted.childNodes];
  children.forEach((child, index) => {
    const existing = current.childNodes[index];
    if (!existing) current.append(child);
    else if (existing.isEqualNode(child)) return;
    else if (existing instanceof Element && child instanceof Element && existing.tagName === child.tagName) {
      for (const { name } of [...existing.attributes]) if (!child.hasAttribute(name)) existing.removeAttribute(name);
      for (const { name, value } of child.attributes) existing.setAttribute(name, value);
      patchChildren(existing, child);
    } else existing.replaceWith(child);
  });
  while (current.childNodes.length > children.length) current.lastChild?.remove();
}

/** @param {number} delayMs @param {() => unknown} action @returns {() => void} */
export function debounce(delayMs, action) {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  return () => {
    clearTimeout(timer);
    timer = setTimeout(action, delayMs);
  };
}

/** Hands out abort signals, each of which aborts the one before, so that a late response cannot replace a newer one. */
export class Latest {
  #controller = new AbortController();

  next() {
    this.abort();
    this.#controller = new AbortController();
    return this.#controller.signal;
  }

  abort() {
    this.#controller.abort();
  }
}
