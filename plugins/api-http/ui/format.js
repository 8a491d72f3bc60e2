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

export function duration(ms) {
  const units = [[86_400_000, t.days], [3_600_000, t.hours], [60_000, t.minutes]];
  const [length, unit] = units.find(([length]) => ms >= 2 * length) ?? [1000, t.seconds];
  return `${Math.round(Math.max(0, ms) / length)} ${unit}`;
}

export const ago = (timeMs) => t.ago(duration(Date.now() - timeMs));

export function clock(timeMs) {
  const time = new Date(timeMs);
  return [time.getHours(), time.getMinutes(), time.getSeconds()].map(pad).join(":");
}

export function dateTime(timeMs) {
  const time = new Date(timeMs);
  const date = [time.getFullYear(), time.getMonth() + 1, time.getDate()].map(pad).join("-");
  return `${date} ${clock(timeMs)}`;
}
