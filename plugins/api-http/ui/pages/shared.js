// The modules that several pages use.

export * from "../api.js";
export * from "../bytes.js";
export * from "../dialog.js";
export * from "../dom.js";
export * from "../format.js";
export * from "../health.js";
export * from "../icons.js";
export * from "../routes.js";
export * from "../session.js";
export * from "../settings.js";
export * from "../store.js";
export * from "../tasks.js";
export * from "../value.js";
export * from "../widgets.js";
