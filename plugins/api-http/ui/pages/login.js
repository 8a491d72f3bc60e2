// The form that replaces the page while the server requires a user.

import {
  action, button, errorNotice, field, focus, forgetUser, form, h, input, logIn, login, notice,
  refreshUser, segments, t,
} from "./shared.js";

const entry = { user: "", password: "", serviceKey: "" };
const task = action();
let method = "password";

async function submit() {
  const { user: name, password, serviceKey } = entry;
  forgetUser();
  await logIn(method === "password" ? { user: name, password } : { serviceKey: serviceKey.trim() });
  Object.assign(entry, { password: "", serviceKey: "" });
  await refreshUser();
}

function fields() {
  const secret = { type: "password", required: true, autocomplete: "current-password" };
  if (method !== "password") {
    // A password manager stores the key under this name.
    return [h("input", { hidden: true, autocomplete: "username", value: "service key" }),
      field(method === "key" ? t.serviceKey : t.outsideToken, input(entry, "serviceKey", secret))];
  }
  return [
    field(t.user, input(entry, "user",
      { required: true, autocomplete: "username", created: focus })),
    field(t.password, input(entry, "password", secret)),
  ];
}

export function loginView(hasEdits) {
  const methods = { password: t.withPassword, key: t.withServiceKey, token: t.withToken };
  return h("main.login", { tabindex: -1 },
    form({ class: "card stack" }, () => task.run(submit),
      h("div", h("h1", t.logInTitle), h("p.muted", location.host)),
      login.hasToken && notice("info", t.sessionEnded, hasEdits && t.editsKept),
      segments(t.logInWith, methods, method, (value) => (method = value)),
      fields(),
      // Only the server knows what is wrong with the token of an issuer.
      errorNotice(method === "token" && task.error ? { message: task.error.message } : task.error),
      button(t.logIn, null, { class: "primary", busy: task.busy }),
      h("p.muted", method === "password" ? t.tokenInTab : t.tokenInMemory)));
}
