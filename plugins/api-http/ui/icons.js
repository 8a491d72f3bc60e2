// Line icons on a grid of 16 by 16 units. They are decoration: a text always names the control.

import { h } from "./dom.js";

const RING = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5";
const PATHS = {
  overview: "M1.5 8.5h3l2-5.5 3 10 2-4.5h3",
  keys: "M5 8a3 3 0 1 0 0 6a3 3 0 0 0 0-6M7.2 8.8 13.5 2.5M11.5 4.5l2 2",
  watch: "M1.5 8Q4 3.5 8 3.5T14.5 8Q12 12.5 8 12.5T1.5 8M8 7a1 1 0 1 0 .01 0",
  leases: `${RING}M8 4.5V8l2.5 1.5`,
  members: "M2.5 2.5h11V7h-11zM2.5 9h11v4.5h-11zM5 4.75h.01M5 11.25h.01",
  access: "M8 2a2.75 2.75 0 1 0 .01 0M2.5 14a5.5 4.5 0 0 1 11 0",
  usage: "M2.5 3.5h11M2.5 8h7M2.5 12.5h3",
  upload: "M8 10.5V3M5 5.5l3-3 3 3M2.5 13.5h11",
  folder: "M2 3.5h4L7.5 5.5H14v7.5H2z",
  file: "M3.5 2H9l3.5 3.5V14h-9zM9 2v3.5h3.5",
  search: "M7 2.5a4.5 4.5 0 1 0 .01 0M10.3 10.3 14 14",
  plus: "M8 3v10M3 8h10",
  edit: "m2.5 13.5.7-3.2 8-8 2.5 2.5-8 8z",
  trash: "M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.5 9h7l.5-9",
  copy: "M5.5 5.5h8v8h-8zM10.5 3V2.5h-8v8H3",
  download: "M8 2.5V10M5 7.5l3 3 3-3M2.5 13.5h11",
  restore: "M2.5 2.5v3.3h3.3M2.9 5.8A5.5 5.5 0 1 1 2.6 9",
  arrow: "M3 8h10M9 4l4 4-4 4",
  pause: "M5.5 3.5v9M10.5 3.5v9",
  play: "M4.5 3v10l8-5z",
  table: "M2 3h12v10H2zM2 6.5h12M6.5 6.5V13",
  lock: "M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2",
  exit: "M6.5 2.5h-4v11h4M6.5 8H14M11 5l3 3-3 3",
  theme: "M13.5 9.5a5.75 5.75 0 1 1-7-7 4.8 4.8 0 0 0 7 7",
  help: `${RING}M6.2 6.4A1.8 1.8 0 1 1 8 8.2v.6M8 11.2h.01`,
  info: `${RING}M8 7.5V11M8 5h.01`,
  good: `${RING}M5.5 8.2l1.8 1.8 3.2-3.7`,
  warn: "M8 2 14.5 13.5h-13zM8 6.5v3M8 11.5h.01",
  bad: `${RING}M6 6l4 4M10 6l-4 4`,
};

export function icon(name) {
  return h("svg.icon", { viewBox: "0 0 16 16", "aria-hidden": true },
    h("path", { d: PATHS[name] }));
}
