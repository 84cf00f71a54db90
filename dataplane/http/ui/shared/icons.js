// Line icons on a 24-unit grid.

import { svg } from "./dom.js";

const CIRCLE = "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0";

const PATHS = {
  alert: `${CIRCLE}M12 7.5v5.5M12 16.5v.01`,
  application: "M3 4h18v16H3zM3 9h18M6.5 6.5h.01M9.5 6.5h.01",
  back: "M19 12H5M11 6l-6 6 6 6",
  book: "M12 6c-2-1.5-5-2-9-2v14c4 0 7 .5 9 2 2-1.5 5-2 9-2V4c-4 0-7 .5-9 2v14",
  chart: "M3 4v16h18M7 15l4-5 3 3 6-7",
  check: `${CIRCLE}M8 12.5l3 3 5-6`,
  close: "M6 6l12 12M18 6 6 18",
  cluster: "M9 3h6v6H9zM3 15h6v6H3zM15 15h6v6h-6zM12 9v3M6 15v-3h12v3",
  code: "M8 7l-5 5 5 5M16 7l5 5-5 5M13.5 5l-3 14",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  database: "M4 6c0-4 16-4 16 0s-16 4-16 0v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0",
  down: "M6 9l6 6 6-6",
  download: "M12 4v11M7 10l5 5 5-5M4 20h16",
  file: "M6 3h8l5 5v13H6zM14 3v5h5",
  folder: "M3 5h6l2 3h10v11H3z",
  gauge: "M5 19a9 9 0 1 1 14 0zM12 14l4-5",
  history: `${CIRCLE}M12 7v5l3.5 2`,
  indent: "M4 5h16M11 10h9M11 14h9M4 19h16M4 9.5 7 12l-3 2.5",
  info: `${CIRCLE}M12 11v5.5M12 7.5v.01`,
  key: "M3 16a4.5 4.5 0 1 0 9 0 4.5 4.5 0 1 0-9 0M10.7 12.8 20 3.5M17 6.5l3 3M14 9.5l2 2",
  keyboard: "M2 6h20v12H2zM6 10h.01M10 10h.01M14 10h.01M18 10h.01M8 14h8",
  module: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  moon: "M20 14.5A8.5 8.5 0 1 1 9.5 4 7 7 0 0 0 20 14.5z",
  options: "M4 7h9M17 7h3M4 17h3M11 17h9M13 7a2 2 0 1 0 4 0 2 2 0 1 0-4 0M7 17a2 2 0 1 0 4 0 2 2 0 1 0-4 0",
  pencil: "M4 20l1-4L16 5l3 3L8 19zM14 7l3 3",
  plan: "M4 4h7v5H4zM13 15h7v5h-7zM7.5 9v8.5H13",
  play: "M7 4.5v15l12-7.5z",
  plus: "M12 5v14M5 12h14",
  question: "M7.5 8a4.5 4.5 0 1 1 6.5 4c-1.5.8-2 1.5-2 3M12 20v.01",
  refresh: "M20 12a8 8 0 1 1-2.5-5.8L20 8.5M20 4v4.5h-4.5",
  route: "M13 3 5 14h6l-1 7 9-11h-6z",
  search: "M4 10.5a6.5 6.5 0 1 0 13 0 6.5 6.5 0 1 0-13 0M15.5 15.5 20 20",
  server: "M3 4h18v7H3zM3 13h18v7H3zM7 7.5h.01M7 16.5h.01",
  star: "M12 3.5l2.6 5.5 6 .8-4.4 4.2 1.1 6-5.3-2.9L6.7 20l1.1-6-4.4-4.2 6-.8z",
  stop: "M6 6h12v12H6z",
  sun:
    "M8 12a4 4 0 1 0 8 0 4 4 0 1 0-8 0M12 2v2M12 20v2M2 12h2M20 12h2M5 5l1.5 1.5M17.5 17.5 19 19M5 19l1.5-1.5M17.5 6.5 19 5",
  terminal: "M3 4h18v16H3zM7 9l3 3-3 3M13 15h4",
  trash: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M10 11v5M14 11v5",
  up: "M6 15l6-6 6 6",
  upload: "M12 15V4M7 9l5-5 5 5M4 20h16",
  user: "M8 8a4 4 0 1 0 8 0 4 4 0 1 0-8 0M4 21c0-8 16-8 16 0",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export function icon(name) {
  return svg(
    "svg",
    { class: `icon icon-${name}`, viewBox: "0 0 24 24", "aria-hidden": true },
    svg("path", { d: PATHS[name] }),
  );
}
