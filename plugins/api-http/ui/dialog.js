// One modal dialog and one short message at a time.

import { h, redraw } from "./dom.js";
import { icon } from "./icons.js";
import { t } from "./settings.js";
import { action } from "./tasks.js";
import { button, errorNotice, field, form, input } from "./widgets.js";

let current = null;
let message = null;
let messageTimer;

/**
 * Opens a dialog. `body` is a view. The button `confirm` calls `run`; if that fails, the dialog
 * stays open and shows the error. With `typed`, the user must first type this text.
 */
export function openDialog(options) {
  current = { ...options, task: action(), entered: "" };
  redraw();
}

function close(dialog) {
  if (current !== dialog) return;
  current = null;
  document.querySelector("dialog")?.close(); // returns the focus to the opener
}

export function dialogView() {
  const dialog = current;
  if (!dialog) return null;
  const { title, body, confirm, danger, typed, task } = dialog;
  const allowed = !typed || dialog.entered === typed;
  const submit = () => allowed && task.run(async () => {
    await dialog.run();
    close(dialog);
  });
  const cancel = (event) => {
    event.preventDefault();
    if (task.busy) return; // the request would continue
    close(dialog);
    dialog.cancelled?.();
  };
  const created = (element) => element.showModal();
  const onclose = ({ target }) => current === dialog && created(target); // a second Escape
  return h("dialog",
    { key: title, "aria-labelledby": "dialog-title", created, oncancel: cancel, onclose },
    form({ class: "stack" }, submit,
      h("h2", { id: "dialog-title" }, title),
      body(),
      typed && field(t.typeToConfirm(h("code", typed)), input(dialog, "entered")),
      errorNotice(task.error),
      h("div.actions",
        button(confirm ? t.cancel : t.close, cancel, { busy: task.busy }),
        confirm && button(confirm, null,
          { class: danger ? "danger solid" : "primary", disabled: !allowed, busy: task.busy }))));
}

export function confirmDiscard(run, cancelled) {
  const body = () => h("p", t.discardBody);
  openDialog({ title: t.discardTitle, body, confirm: t.discard, danger: true, run, cancelled });
}

/** Reports a success for a few seconds. */
export function toast(text) {
  message = text;
  clearTimeout(messageTimer);
  messageTimer = setTimeout(() => {
    message = null;
    redraw();
  }, 6000);
  redraw();
}

export function toastView() {
  return h("div.toasts", { role: "status" }, message && h("div.toast", icon("good"), message));
}
