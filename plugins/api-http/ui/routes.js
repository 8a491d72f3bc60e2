// Addresses have the form #/PAGE/SUBJECT?NAME=VALUE. The subject is a key, a prefix or an id.

import { percentDecode, percentEncode, queryString } from "./bytes.js";

export function link(page, subject = "", query = {}) {
  const path = percentEncode(subject).replaceAll("%2f", "/");
  return `#/${page}${path && "/"}${path}${queryString(query)}`;
}

export function go(...target) {
  location.hash = link(...target);
}

export function parseRoute(hash) {
  const [, name, subject, search] = hash.match(/^#?\/?([^/?]*)\/?([^?]*)\??(.*)/);
  const pairs = search.split("&").map((pair) => pair.split("=").map(percentDecode));
  return { name, subject: percentDecode(subject), query: Object.fromEntries(pairs) };
}
