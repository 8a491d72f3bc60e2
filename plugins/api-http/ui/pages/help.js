// One section of docs/reference/runbook.md, or of docs/operate/cluster.md, to which that refers.
// It needs only the node that serves the console.

import { action, errorNotice, h, link, loading, ownFile, pageHead, t } from "./shared.js";

const MARKUP = /(`[^`]+`|\*\*.+?\*\*|\[[^\]]+\]\(.+?\))/;

/** Shows code, bold text and links. Other pages of the manual are named. @param {string} text */
const inline = (text) => text.split(MARKUP).map((part, index) => {
  if (index % 2 === 0) return part;
  if (part[0] === "`") return h("code", part.slice(1, -1));
  if (part[0] === "*") return h("strong", part.slice(2, -2));
  const [label, path] = part.slice(1, -1).replaceAll("`", "").split("](");
  const target = path.replace(/^(\.\.\/)+/, "").replace(/^(operate\/cluster|reference\/runbook)\.md#/, "#");
  return target[0] === "#" ? h("a", { href: link("help", target.slice(1)) }, label)
    : [label, " (", h("code", target), ")"];
});

/** @param {string} text */
const blocks = (text) => text.replace(/<!--[^]*?-->/g, "").split(/^ *```.*\n/m).map((part, index) =>
  (index % 2 ? h("pre.code", part) : part.split(/\n(?:\n|\* |(?=\d+\. |\|))/)
    .map((paragraph) => paragraph.trim() && h("p", inline(paragraph.replace(/^\* /, ""))))));

/** @param {string} heading */
const anchorOf = (heading) => heading.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-");

/** @param {{subject: string}} page */
export function helpPage({ subject: anchor }) {
  const task = action();
  let [heading, text] = ["", ""];
  task.run(async () => {
    const pages = await Promise.all(["runbook.md", "cluster.md"].map((name) => ownFile(name)));
    const parts = pages.join("\n").split(/^#+ (.*)/m);
    const index = parts.findIndex((part, index) => index % 2 && anchorOf(part) === anchor);
    if (index < 0) throw new Error(t.noSuchSection);
    [heading, text] = [parts[index].replaceAll("`", ""), parts[index + 1]];
  });
  const view = () => [
    pageHead([t.runbook, heading && `: ${heading}`]),
    heading ? h("article.card.padded.stack", { lang: "en" }, blocks(text))
      : errorNotice(task.error) ?? loading(),
  ];
  return { title: () => t.runbook, view };
}
