// The handle between the editor and the results.

import { h } from "../shared/dom.js";
import { load, save } from "../shared/storage.js";

const PERCENT_MIN = 20;
const PERCENT_MAX = 80;
const KEY_STEP_PERCENT = 5;

/** Sets `--split` on `area` to the editor's share of its height. @param {HTMLElement} area */
export function splitter(area) {
  const handle = h("div", {
    class: "splitter",
    role: "separator",
    tabindex: 0,
    "aria-label": "Editor height",
    "aria-valuemin": PERCENT_MIN,
    "aria-valuemax": PERCENT_MAX,
  });
  /** @param {number} wanted */
  const moveTo = (wanted) => {
    const percent = Math.round(Math.min(PERCENT_MAX, Math.max(PERCENT_MIN, wanted)));
    handle.ariaValueNow = String(percent);
    area.style.setProperty("--split", `${percent}%`);
    save("split", percent);
  };
  handle.addEventListener("pointerdown", (event) => handle.setPointerCapture(event.pointerId));
  handle.addEventListener("pointermove", (event) => {
    if (!handle.hasPointerCapture(event.pointerId)) return;
    const { top, height } = area.getBoundingClientRect();
    moveTo(100 * (event.clientY - top) / height);
  });
  handle.addEventListener("keydown", ({ key }) => {
    const direction = { ArrowUp: -1, ArrowDown: 1 }[key];
    if (direction) moveTo(Number(handle.ariaValueNow) + direction * KEY_STEP_PERCENT);
  });
  moveTo(load("split", 38));
  return handle;
}
