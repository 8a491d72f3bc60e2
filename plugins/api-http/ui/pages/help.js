// One section of docs/operations.md. It needs only the node that serves the console.

import { action, errorNotice, h, link, loading, ownFile, pageHead, t } from "./shared.js";

const MARKUP = /(`[^`]+`|\*\*.+?\*\*|\[[^\]]+\]\(.+?\))/;

/** Shows code, bold text and links. Other pages of the manual are named. @param {string} text */
const inline = (text) => text.split(MARKUP).map((part, index) => {
  if (index % 2 === 0) return part;
  if (part[0] === "`") return h("code", part.slice(1, -1));
  if (part[0] === "*") return h("strong", part.slice(2, -2));
  const [label, target] = part.slice(1, -1).replaceAll("`", "").split("](");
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
    const parts = (await ownFile("operations.md")).split(/^##+ (.*)/m);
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
