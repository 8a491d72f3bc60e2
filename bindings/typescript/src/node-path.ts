import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";

/** @internal Follows "Paths" in docs/reference/input-formats.md, for variables that no shell has expanded. */
export function pathOf(name: string): string {
  return resolve(existsSync(name) ? name : name.replace(/\r$/, "").replace(/^~(?=\/)/, () => homedir()));
}
