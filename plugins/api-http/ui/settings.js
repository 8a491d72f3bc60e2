// The language and the theme. Both follow the browser until the user chooses.

import { redraw } from "./dom.js";
import en from "./lang/en.js";
import zh from "./lang/zh.js";

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const chosen = {};

/** The texts of the current language. */
export let t;
export let theme;

// The browser may forbid storage. A choice then lasts until the page is closed.
export function withStorage(use, kind = "localStorage") {
  try {
    return use(window[kind]);
  } catch {
    return null;
  }
}

export function setting(name) {
  return chosen[name] ?? withStorage((storage) => storage.getItem(`kvstore.${name}`));
}

export function choose(name, value) {
  chosen[name] = value;
  withStorage((storage) => storage.setItem(`kvstore.${name}`, value));
  apply();
}

function apply() {
  t = (setting("language") ?? navigator.language).startsWith("zh") ? zh : en;
  theme = setting("theme") ?? (prefersDark.matches ? "dark" : "light");
  document.documentElement.lang = t.locale;
  document.documentElement.dataset.theme = theme;
}

prefersDark.addEventListener("change", () => {
  apply();
  redraw();
});
apply();
