// Compares and merges lists of lines.

const CELLS_MAX = 4_000_000;

/**
 * Returns the changes from `a` to `b`. Each replaces a.slice(start, end) with `lines`.
 * If the changed part is too long for the quadratic algorithm, it becomes a single change.
 */
export function diff(a, b) {
  let [first, endA, endB] = [0, a.length, b.length];
  while (first < endA && first < endB && a[first] === b[first]) first++;
  while (endA > first && endB > first && a[endA - 1] === b[endB - 1]) endA--, endB--;
  const [rows, columns] = [endA - first, endB - first];
  if (rows * columns > CELLS_MAX) return [{ start: first, end: endA, lines: b.slice(first, endB) }];

  // common[at(i, j)] is the length of the longest common subsequence from a[i] and b[j] on.
  const common = new Uint16Array((rows + 1) * (columns + 1));
  const at = (i, j) => (i - first) * (columns + 1) + j - first;
  for (let i = endA - 1; i >= first; i--) {
    for (let j = endB - 1; j >= first; j--) {
      common[at(i, j)] = a[i] === b[j] ? common[at(i + 1, j + 1)] + 1
        : Math.max(common[at(i + 1, j)], common[at(i, j + 1)]);
    }
  }
  const changes = [];
  for (let i = first, j = first; i < endA || j < endB;) {
    if (i < endA && j < endB && a[i] === b[j]) {
      i++, j++;
      continue;
    }
    if (changes.at(-1)?.end !== i) changes.push({ start: i, end: i, lines: [] });
    const removes = j === endB || (i < endA && common[at(i + 1, j)] >= common[at(i, j + 1)]);
    if (removes) changes.at(-1).end = ++i;
    else changes.at(-1).lines.push(b[j++]);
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
