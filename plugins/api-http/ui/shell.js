// The header that all pages share.

import { keyspace, login, logOut } from "./api.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { duration, size } from "./format.js";
import { assess } from "./health.js";
import { icon } from "./icons.js";
import { link } from "./routes.js";
import { cluster, user } from "./session.js";
import { choose, setting, t, theme } from "./settings.js";
import { badge, button, checkbox, errorNotice, iconButton, notice } from "./widgets.js";

export const SECTIONS = ["overview", "keys", "watch", "leases", "members", "access"];
const MIRROR_SILENCE_MS = 5000;
const LAG_MS_MAX = 60_000;

function showShortcuts() {
  const rows = [
    ...SECTIONS.map((name) => [t[name], "g", name[0]]),
    [t.search, "/"], [t.newKey, "n"], [t.edit, "e"], [t.save, "Ctrl", "Enter"], [t.shortcuts, "?"],
  ];
  const body = () => [
    h("dl.shortcuts", rows.map(([label, ...keys]) =>
      h("div", h("dt", label), h("dd", keys.map((key) => h("kbd", key)))))),
    checkbox(t.useShortcuts, setting("shortcuts") !== "off",
      (on) => choose("shortcuts", on ? "on" : "off")),
  ];
  openDialog({ title: t.shortcuts, body });
}

function tools() {
  const other = t.locale === "en" ? ["zh", "中文"] : ["en", "English"];
  const isDark = theme === "dark";
  return h("div.tools",
    !login.pending && user.name && h("span.user", { title: t.user }, user.name),
    !login.pending && login.hasToken && iconButton(t.logOut, "exit", logOut),
    button(other[1], () => choose("language", other[0]), { class: "quiet", lang: other[0] }),
    iconButton(isDark ? t.lightTheme : t.darkTheme, "theme",
      () => choose("theme", isDark ? "light" : "dark")),
    !login.pending && iconButton(t.shortcuts, "help", showShortcuts, { "data-shortcut": "?" }));
}

export function header(page) {
  const status = login.pending ? null : cluster.status;
  const health = status && assess();
  // A warning beside the name of this node would blame it for the problem of another member.
  const subject = health?.tone === "good" || cluster.error ? status?.node.node_id : t.cluster;
  const skip = () => document.querySelector("main").focus();
  return h("header", h("div.bar",
    button(t.skip, skip, { class: "skip" }),
    h("a.brand", { href: link("overview") },
      h("img", { src: "icon.svg", alt: "" }), h("span", status?.cluster_name ?? "kvstore"),
      keyspace && badge("info", keyspace)),
    status && h("nav.sections", { "aria-label": t.sections }, SECTIONS.map((name) =>
      h("a", { href: link(name), "aria-current": name === page.section ? "page" : null },
        icon(name), t[name])),
    h("a", { href: `${status.group ? "?keyspace=default" : ""}${link("keyspaces")}`,
      "aria-current": page.section === "keyspaces" ? "page" : null }, icon("table"), t.keyspaces)),
    status && h("span.node", { class: health.tone, role: "status", title: health.title },
      icon(health.tone), subject, h("span.unseen", `: ${health.title}`)),
    tools()));
}

/** Explains why reads or writes fail. The overview has its own explanation. */
export function connectionNotice(section) {
  const { status, error } = cluster;
  if (!status) return errorNotice(error);
  const { tone, title } = assess();
  if (section === "overview" || tone !== "bad") return null;
  return notice("warn", title, " ", h("a", { href: link("overview") }, t.seeOverview));
}

export function standbyNotice() {
  const { role = "primary", peer, position, report, lag_ms, report_age_ms } = cluster.mirror ?? {};
  if (role === "primary") return null;
  const follows = role === "standby" || role === "copying";
  const isSilent = !report.mirror || report_age_ms >= MIRROR_SILENCE_MS;
  const behind = Math.max(0, report.source_revision - position.revision);
  return notice(follows && !isSilent && !report.error && lag_ms <= LAG_MS_MAX ? "info" : "warn",
    h("strong", t.roles[role]), follows ? t.source : t.newPrimary, h("code", peer.address),
    follows && h("p", { "aria-live": "off" }, t.standbyLag(duration(lag_ms), behind),
      isSilent ? t.mirrorSilent(duration(report_age_ms))
        : report.copied_bytes > 0 && t.copyingBase(size(report.copied_bytes))),
    report.error && h("p", t.lastError, h("code", report.error)));
}
