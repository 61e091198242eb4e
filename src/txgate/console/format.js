// SPDX-License-Identifier: Apache-2.0
/* Turns numbers, times and names into text. */

export function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const s = Math.floor(ms / 1000);
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor(s / 60) % 60} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor(s / 3600) % 24} h`;
}

/* The daemons write UTC into their logs and findings, so the console uses it, too. */
export const clock = (ms) => `${new Date(ms).toISOString().slice(11, 19)} UTC`;

export const plural = (n, word) => `${n} ${word}${n === 1 ? "" : "s"}`;
export const figure = (value) =>
  value.toLocaleString("en", { maximumFractionDigits: value < 1 ? 2 : value < 100 ? 1 : 0 });
export const sum = (list, value) => list.reduce((total, one) => total + value(one), 0);

/* All transactions have the same cluster, so the short form of an id leaves it out. */
export const short = (gtrid) => gtrid.replace(/^txc-[^.]*\./, "…");

/* Cuts between the characters that a reader sees. */
export function cut(text, size) {
  const characters = Array.from(new Intl.Segmenter().segment(text), (one) => one.segment);
  return characters.length > size ? `${characters.slice(0, size - 1).join("")}…` : text;
}

/* Spells out the characters that are invisible, or that reorder the text around them.  Every text of the page passes
 * this function. */
export const for_page = (text) =>
  text.replace(
    /(?![\t\n])[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/gu,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

/* Returns the text as one word of a shell. */
export const for_shell = (text) => (/^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/* Removes what mails, chats and logs put around a word, or into it. */
export const bare = (text) =>
  text
    .replace(/\p{Cf}/gu, "")
    .replace(/\p{Pd}/gu, "-")
    .replace(/^[^\p{L}\p{N}]+|[^\p{L}\p{N}]+$/gu, "");

/* Returns the first id in a pasted text, or nothing.  With the cluster's number, the short form of an id is enough. */
export function find_gtrid(text, cluster) {
  const word = bare(text).toLowerCase();
  if (cluster && /^[0-9a-f]+\.[0-9a-f]+[pqst]$/.test(word)) return `txc-${cluster}.${word}`;
  return word.match(/txc-[0-9a-f]{16}\.[0-9a-f]+\.[0-9a-f]+[pqst](?![0-9a-z])/)?.[0];
}
