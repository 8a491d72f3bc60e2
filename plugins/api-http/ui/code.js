// Colours and edits text with CodeMirror.

import { h, redraw } from "./dom.js";
import { t } from "./settings.js";
import * as library from "./vendor/codemirror-6/codemirror.js";

/** @typedef {{text: string, format: string, readOnly: boolean}} Content */

/** @type {any} */
const cm = library; // the bundle has no types
const COLOURED_CHARACTERS_MAX = 100_000;
const DEPTH_MAX = 200;
const LANGUAGES = new Map([["json", cm.jsonLanguage], ["yaml", cm.yamlLanguage]]);

// CodeMirror would add a <style> element, which the content security policy forbids.
cm.StyleModule.mount = (/** @type {Document} */ root, /** @type {any[]} */ modules) => {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(modules.map((module) => module.getRules()).join("\n"));
  root.adoptedStyleSheets = [sheet];
};

/** Estimates whether the nesting could overflow the stack of a parser. @param {string} text */
function isTooDeep(text) {
  let depth = 0;
  for (const [token] of text.matchAll(/[[\]{}]|(?:[-?:] +){50}/g)) {
    depth = "]}".includes(token) ? Math.max(0, depth - 1) : depth + token.length;
    if (depth > DEPTH_MAX) return true;
  }
  return false;
}

/** @param {string} text @param {"json" | "yaml"} format */
export function coloured(text, format) {
  if (text.length > COLOURED_CHARACTERS_MAX || isTooDeep(text)) return text;
  /** @type {unknown[]} */
  const parts = [];
  /** @param {string} part @param {string} [classes] */
  const add = (part, classes) => parts.push(classes ? h("span", { class: classes }, part) : part);
  try {
    const tree = LANGUAGES.get(format).parser.parse(text);
    cm.highlightCode(text, tree, cm.classHighlighter, add, () => add("\n"));
    return parts;
  } catch {
    return text; // brackets in strings can hide the depth
  }
}

/**
 * Types over a selection. Chromium would copy its colours with an inline style, which is forbidden.
 * @param {InputEvent} event @param {any} editor
 */
function beforeinput({ inputType, data }, { state, dispatch }) {
  if (inputType !== "insertText" || state.selection.main.empty || state.readOnly) return false;
  dispatch(state.replaceSelection(data ?? ""), { scrollIntoView: true, userEvent: "input.type" });
  return true;
}

/** CodeMirror's own commands would change existing white space. @param {any} editor */
function breakLine({ state, dispatch }) {
  if (state.readOnly) return false;
  const { from } = state.selection.main;
  const [indent] = state.sliceDoc(state.doc.lineAt(from).from, from).match(/^[ \t]*/);
  dispatch(state.replaceSelection(`\n${indent}`), { scrollIntoView: true, userEvent: "input" });
  return true;
}

/** @param {Content} content */
const settingsOf = ({ text, format, readOnly }) => [
  isTooDeep(text) ? [] : LANGUAGES.get(format) ?? [],
  cm.EditorState.readOnly.of(readOnly),
  cm.EditorView.contentAttributes.of({ "aria-label": t.value }),
];

/**
 * Returns a view of an editor with line numbers. Tab leaves it, like every other control.
 * @param {(text: string) => void} onInput
 * @param {boolean} takesFocus
 */
export function codeEditor(onInput, takesFocus) {
  const settings = new cm.Compartment();
  /** @type {any} */
  let editor = null;
  let [shownText, shownSettings] = ["", ""];

  /** @param {{docChanged: boolean}} update */
  function onUpdate({ docChanged }) {
    if (!docChanged) return;
    shownText = editor.state.doc.toString();
    onInput(shownText);
    redraw();
  }
  /** @param {Element} parent @param {Content} content */
  function create(parent, content) {
    shownText = content.text;
    editor = new cm.EditorView({ parent, doc: content.text, extensions: [
      cm.lineNumbers(), cm.EditorView.lineWrapping, cm.highlightSpecialChars(), cm.history(),
      cm.syntaxHighlighting(cm.classHighlighter), cm.bracketMatching(),
      cm.keymap.of([{ key: "Enter", run: breakLine, shift: breakLine },
        ...cm.standardKeymap, ...cm.historyKeymap]),
      cm.EditorView.domEventHandlers({ beforeinput }),
      cm.EditorView.updateListener.of(onUpdate), settings.of(settingsOf(content)),
    ] });
    if (takesFocus) editor.focus();
  }
  function removed() {
    editor.destroy();
    editor = null;
  }
  return (/** @type {Content} */ content) => {
    const wanted = [content.format, content.readOnly, isTooDeep(content.text), t.locale].join();
    if (wanted !== shownSettings) {
      shownSettings = wanted;
      editor?.dispatch({ effects: settings.reconfigure(settingsOf(content)) });
    }
    if (content.text !== shownText) {
      editor?.dispatch({ changes: { from: 0, to: shownText.length, insert: content.text } });
    }
    const created = (/** @type {Element} */ parent) => create(parent, content);
    // Hex gets a new editor, so that undo cannot bring back text that would be read as hex.
    return h("div.editor", { key: content.format === "hex", created, removed });
  };
}
