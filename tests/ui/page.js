// The part of browser.py that runs in the page. Each function finds an element and uses it in one
// step, so that the page cannot change in between.

window.testing = (() => {
  const isVisible = (element) => element.checkVisibility({ visibilityProperty: true });
  const root = () => document.querySelector("dialog:modal") ?? document.body;
  const nameOf = (element) => element.computedName.trim();

  function all(role, name, within) {
    const scope = within ? all(...within)[0] : root();
    if (!scope) return [];
    return [scope, ...scope.querySelectorAll("*")].filter((element) =>
      element.computedRole === role && isVisible(element) &&
      (name === null || nameOf(element) === name));
  }

  /** Returns the control if it is enabled, uncovered and in the tab order. Gives it the focus. */
  function operable(role, name, within) {
    const [element] = all(role, name, within);
    if (!element?.matches("a[href], button, input, select, [contenteditable]")) return null;
    if (element.matches(":disabled, [aria-disabled=true], [readonly], [tabindex='-1']")) return null;
    if (element.ariaReadOnly === "true") return null;
    element.scrollIntoView({ block: "center", behavior: "instant" });
    const { x, y, width, height } = element.getClientRects()[0];
    if (!element.contains(document.elementFromPoint(x + width / 2, y + height / 2))) return null;
    element.focus();
    return element;
  }

  function change(element, value) {
    element.value = value;
    for (const type of ["input", "change"]) element.dispatchEvent(new Event(type, { bubbles: true }));
    return true;
  }

  async function editorOf(element) {
    const { EditorView } = await import(new URL("vendor/codemirror-6/codemirror.js", location));
    return EditorView.findFromDOM(element);
  }

  const valueOf = async (element) => element.value ?? (await editorOf(element)).state.doc.toString();

  const nextTask = () => new Promise((resolve) => setTimeout(resolve));

  /** Runs `act`. If that opens another address, waits until the page has handled the change. */
  async function settle(act) {
    const before = navigation.currentEntry.key;
    const handled = new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
    act();
    if (navigation.currentEntry.key !== before) await handled.then(nextTask);
    return true;
  }

  const requests = [];
  new PerformanceObserver((list) => requests.push(...list.getEntries()))
    .observe({ type: "resource" });

  return {
    exists: (role, name, within) => all(role, name, within).length > 0,
    names: (role, within) => all(role, null, within).map(nameOf),
    text: (within) => (within ? all(...within, null)[0] : document.body)?.innerText ?? "",
    value: (role, name) => Promise.all(all(role, name).map(valueOf)),
    focused: () => [document.activeElement.computedRole, nameOf(document.activeElement)],
    /** Returns the addresses of the finished requests, except those that got the status 503. */
    requests: () => requests.filter((entry) => entry.responseStatus !== 503).map(({ name }) => name),
    go: (fragment) => settle(() => (location.hash = fragment)),
    click(role, name, within) {
      const element = operable(role, name, within);
      return element && settle(() => element.click());
    },
    async fill(role, name, text) {
      const element = operable(role, name);
      if (!element?.isContentEditable) return element && change(element, text);
      const editor = await editorOf(element);
      editor.dispatch({ changes: { from: 0, to: editor.state.doc.length, insert: text } });
      return true;
    },
    choose(name, label) {
      const element = operable("combobox", name);
      const option = [...(element?.options ?? [])].find(({ text }) => text === label);
      return option && settle(() => change(element, option.value));
    },
  };
})();
