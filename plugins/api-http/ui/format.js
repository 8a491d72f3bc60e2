// Formats numbers, sizes and times. A missing value appears as a dash.

import { t } from "./settings.js";

const NONE = "–";
const whole = new Intl.NumberFormat("en");
const rounded = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const pad = (value) => String(value).padStart(2, "0");

export const number = (value) => (value == null ? NONE : whole.format(value));

export function measure(value) {
  if (value == null) return NONE;
  return value >= 100 ? whole.format(Math.round(value)) : rounded.format(value.toFixed(3));
}

export const milliseconds = (value) => (value == null ? NONE : `${measure(value)} ms`);

export function size(bytes) {
  if (bytes == null) return NONE;
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${measure(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** Uses the largest unit, and the next one unless its count is zero: "1 h", "1 min 30 s". */
export function duration(ms) {
  const units = [[86_400, t.days], [3600, t.hours], [60, t.minutes], [1, t.seconds]];
  const seconds = Math.max(0, Math.round(ms / 1000));
  const index = units.findIndex(([length]) => seconds >= length);
  if (index < 0) return `0 ${t.seconds}`;
  const [[length, unit], [nextLength, nextUnit] = [1]] = units.slice(index);
  const rest = Math.floor((seconds % length) / nextLength);
  return `${Math.floor(seconds / length)} ${unit}${rest ? ` ${rest} ${nextUnit}` : ""}`;
}

export const author = ({ user, user_id }) => user ?? (user_id && t.deletedUser(user_id));

export const ago = (timeMs) => t.ago(duration(Date.now() - timeMs));

export function clock(timeMs) {
  const time = new Date(timeMs);
  return [time.getHours(), time.getMinutes(), time.getSeconds()].map(pad).join(":");
}

/** Includes the zone, so that the time can be pasted into a command. */
export function dateTime(timeMs) {
  const time = new Date(timeMs);
  const date = [time.getFullYear(), time.getMonth() + 1, time.getDate()].map(pad).join("-");
  const minutes = Math.abs(time.getTimezoneOffset());
  const offset = `${pad(Math.floor(minutes / 60))}:${pad(minutes % 60)}`;
  const zone = minutes ? `${time.getTimezoneOffset() > 0 ? "-" : "+"}${offset}` : "UTC";
  return `${date} ${clock(timeMs)} ${zone}`;
}
