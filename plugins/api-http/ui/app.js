// The entry point: opens the page that the address names, and handles keyboard shortcuts.
//
// A page is a function of {subject, query, signal}. The signal fires when the page is closed.
// It returns {title, view}, and optionally isDirty() if it can hold unsaved input.

import { login } from "./api.js";
import { confirmDiscard, dialogView, toastView } from "./dialog.js";
import { h, mount, redraw } from "./dom.js";
import { quotasPage } from "./pages/access/quotas.js";
import { rolesPage } from "./pages/access/roles.js";
import { serviceKeysPage } from "./pages/access/service_keys.js";
import { usersPage } from "./pages/access/users.js";
import { helpPage } from "./pages/help.js";
import { historyPage } from "./pages/history.js";
import { keyPage, newKeyPage } from "./pages/key.js";
import { keysPage } from "./pages/keys.js";
import { keyspacesPage } from "./pages/keyspaces.js";
import { leasesPage } from "./pages/leases.js";
import { loadPage } from "./pages/load.js";
import { loginView } from "./pages/login.js";
import { membersPage } from "./pages/members.js";
import { overviewPage } from "./pages/overview.js";
import { usagePage } from "./pages/usage.js";
import { watchPage } from "./pages/watch.js";
import { go, parseRoute } from "./routes.js";
import { cluster, startSession } from "./session.js";
import { setting, t } from "./settings.js";
import { connectionNotice, header, SECTIONS, standbyNotice } from "./shell.js";
import { loading } from "./widgets.js";

// Name in the address -> [page, section of the navigation]
const PAGES = new Map([
  ["overview", [overviewPage, "overview"]],
  ["load", [loadPage, "overview"]],
  ["help", [helpPage, "overview"]],
  ["keys", [keysPage, "keys"]],
  ["key", [keyPage, "keys"]],
  ["new", [newKeyPage, "keys"]],
  ["history", [historyPage, "keys"]],
  ["usage", [usagePage, "keys"]],
  ["watch", [watchPage, "watch"]],
  ["leases", [leasesPage, "leases"]],
  ["members", [membersPage, "members"]],
  ["access", [usersPage, "access"]],
  ["roles", [rolesPage, "access"]],
  ["service-keys", [serviceKeysPage, "access"]],
  ["quotas", [quotasPage, "access"]],
  ["keyspaces", [keyspacesPage, "keyspaces"]],
]);

let page = null;
let afterG = false;

function openPage() {
  const route = parseRoute(location.hash);
  if (!route.subject && /^(key|history)$/.test(route.name)) route.name = "keys";
  const [create, section] = PAGES.get(route.name) ?? PAGES.get("overview");
  const controller = new AbortController();
  const previous = page;
  previous?.controller.abort();
  page = create({ ...route, signal: controller.signal });
  Object.assign(page, { hash: location.hash, section, controller });
  redraw();
  if (previous) queueMicrotask(focusPage);
}

// A page may have set the focus itself.
function focusPage() {
  const main = document.querySelector("main");
  if (!main.contains(document.activeElement)) main.focus({ preventScroll: true });
  scrollTo(0, 0);
}

function onHashChange() {
  if (!page.isDirty?.()) openPage();
  else if (location.hash !== page.hash) confirmDiscard(openPage, () => (location.hash = page.hash));
}

// A control declares its shortcut in data-shortcut.
function onKeyDown(event) {
  const { key, target } = event;
  const isTyping = target.matches("input:not([type=checkbox]), [contenteditable], select");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || login.pending) return;
  if (setting("shortcuts") === "off" || document.querySelector("dialog")) return;
  const section = afterG && SECTIONS.find((name) => name[0] === key);
  const control = document.querySelector(`[data-shortcut="${CSS.escape(key)}"]`);
  afterG = key === "g";
  if (section) {
    go(section);
  } else if (control) {
    event.preventDefault();
    control.focus();
    control.click();
  } else if (key === "/") {
    event.preventDefault();
    go("keys", "", { focus: "search" });
  }
}

// While the user logs in, the page is hidden but keeps its state.
function view() {
  const locked = Boolean(login.pending);
  const title = locked ? t.logIn : page.title();
  document.title = `${title} · ${cluster.status?.cluster_name ?? "kvstore"}`;
  return [
    header(page),
    locked ? loginView(page.isDirty?.()) : h("main", { key: page.hash, tabindex: -1 },
      connectionNotice(page.section),
      standbyNotice(),
      cluster.status ? page.view() : !cluster.error && loading()),
    !locked && dialogView(),
    toastView(),
  ];
}

addEventListener("hashchange", onHashChange);
addEventListener("keydown", onKeyDown);
addEventListener("beforeunload", (event) => {
  if (page.isDirty?.()) event.preventDefault();
});
startSession();
openPage();
mount(document.getElementById("app"), view);
