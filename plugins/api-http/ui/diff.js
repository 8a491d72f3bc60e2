// Compares and merges lists of lines.

import { diffArrays } from "./vendor/codemirror-6/codemirror.js";

// The time grows with the square of this number of added and removed lines.
const EDITS_MAX = 2000;

/**
 * Returns the changes from `a` to `b`. Each replaces a.slice(start, end) with `lines`.
 * If there are too many, they become a single change.
 */
export function diff(a, b) {
  let [at, endA, endB] = [0, a.length, b.length];
  while (at < endA && at < endB && a[at] === b[at]) at++;
  while (endA > at && endB > at && a[endA - 1] === b[endB - 1]) endA--, endB--;
  const parts = diffArrays(a.slice(at, endA), b.slice(at, endB), { maxEditLength: EDITS_MAX });
  if (!parts) return [{ start: at, end: endA, lines: b.slice(at, endB) }];
  const changes = [];
  for (const { added, removed, value } of parts) {
    if ((added || removed) && changes.at(-1)?.end !== at) {
      changes.push({ start: at, end: at, lines: [] });
    }
    if (added) changes.at(-1).lines = changes.at(-1).lines.concat(value);
    else at += value.length;
    if (removed) changes.at(-1).end = at;
  }
  return changes;
}

function applyChanges(base, changes, start, end) {
  const parts = [];
  for (const change of changes) {
    parts.push(base.slice(start, change.start), change.lines);
    start = change.end;
  }
  return [...parts, base.slice(start, end)].flat();
}

export const hasConflictMarkers = (text) => /^(<<<<<<< yours|>>>>>>> theirs)$/m.test(text);

/** Combines two edits of `base`. Where they overlap, both appear between conflict markers. */
export function merge(base, yours, theirs) {
  const sides = [diff(base, yours), diff(base, theirs)];
  const groups = [];
  for (const change of sides.flat().sort((a, b) => a.start - b.start)) {
    const { start, end } = change;
    const last = groups.at(-1);
    if (!last || (start >= last.end && start > last.start)) groups.push({ start, end, all: [] });
    groups.at(-1).end = Math.max(groups.at(-1).end, end);
    groups.at(-1).all.push(change);
  }
  const isYours = new Set(sides[0]);
  const merged = groups.map(({ start, end, all }) => {
    if (all.length === 1) return all[0];
    const [a, b] = [true, false].map((side) =>
      applyChanges(base, all.filter((change) => isYours.has(change) === side), start, end));
    if (a.join("\n") === b.join("\n")) return { start, end, lines: a };
    return { start, end, lines: ["<<<<<<< yours", ...a, "=======", ...b, ">>>>>>> theirs"] };
  });
  return applyChanges(base, merged, 0, base.length);
}
