// SPDX-License-Identifier: Apache-2.0
/* Makes elements, and brings the page in line with them.  A text from outside becomes a text node, never markup. */
import { for_page, short } from "./format.js";

/* --- making elements ------------------------------------------------------------------------ */

const SVG = "http://www.w3.org/2000/svg";

const to_nodes = (children) =>
  children
    .flat(Infinity)
    .filter(Boolean)
    .map((child) => (child instanceof Node ? child : new Text(for_page(String(child)))));

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes))
    if (value !== undefined && value !== false) element.setAttribute(name, value);
  element.append(...to_nodes(children));
  return element;
}

/* The attribute data-key says what an element stands for.  See patch. */
export const make = (name, attributes, ...children) => fill(document.createElement(name), attributes, children);
export const draw = (name, attributes, ...children) => fill(document.createElementNS(SVG, name), attributes, children);

export const element = (id) => document.getElementById(id);
export const badge = (text, kind) => make("span", { class: `state ${kind || ""}` }, text);
export const soft = (...children) => make("p", { class: "soft" }, children);
export const heading = (text, ...notes) => make("h2", { "data-key": text.replace(/\d/g, "") }, text, notes);
export const page_of = (gtrid) => `#tx/${encodeURIComponent(gtrid)}`;
export const link = (gtrid) => make("a", { class: "id", href: page_of(gtrid) }, gtrid);
export const short_link = (gtrid) => make("a", { class: "id", href: page_of(gtrid), title: gtrid }, short(gtrid));

/* The button copies the text as it is shown, so the clipboard gets nothing invisible. */
export const command = (text) =>
  make(
    "div",
    { class: "command", "data-key": text },
    make("code", {}, text),
    make("button", { type: "button", class: "copy" }, "Copy"),
  );

/* key(row) tells the rows apart.  A column is [heading, value(row), class].  `otherwise` is shown for no rows. */
export function table(rows, key, columns, otherwise) {
  if (!rows.length) return make("p", { class: "empty" }, otherwise);

  const headings = columns.map(([text]) => text);
  const body = rows.map((row) =>
    make(
      "tr",
      { tabindex: 0, "data-key": key(row), "data-gtrid": row.gtrid },
      columns.map(([text, value, kind]) => make("td", { "data-label": text, class: kind }, value(row))),
    ),
  );
  return make(
    "div",
    { class: "scroll", "data-key": headings.join() },
    make(
      "table",
      {},
      make(
        "thead",
        {},
        make(
          "tr",
          {},
          headings.map((text) => make("th", { scope: "col" }, text)),
        ),
      ),
      make("tbody", {}, body),
    ),
  );
}

/* --- changing the page ---------------------------------------------------------------------- */

/* Returns a name for each node, which is unique among these siblings. */
function identities(nodes) {
  const counts = new Map();
  return nodes.map((node) => {
    const name = `${node.nodeName} ${node.dataset?.key ?? ""}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
    return `${counts.get(name)} ${name}`;
  });
}

/* Replaces only the part that differs, so that a selection of the rest stays. */
function patch_text(node, text) {
  const old = node.data,
    most = Math.min(old.length, text.length);
  if (old === text) return;

  let head = 0,
    tail = 0;
  while (head < most && old[head] === text[head]) head++;
  while (head + tail < most && old.at(-1 - tail) === text.at(-1 - tail)) tail++;
  node.replaceData(head, old.length - head - tail, text.slice(head, text.length - tail));
}

function patch_node(node, model) {
  if (node instanceof Text) {
    patch_text(node, model.data);
    return;
  }

  for (const name of node.getAttributeNames()) if (!model.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of model.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  patch_children(node, [...model.childNodes]);
}

/* A node that is moved loses the focus and the selection.  So such a node stays, and its siblings move around it. */
const is_in_use = (node) =>
  [document.activeElement, getSelection().anchorNode, getSelection().focusNode].some((one) => node.contains(one));

function patch_children(parent, models) {
  const present = [...parent.childNodes],
    wanted = identities(models);
  const old = new Map(identities(present).map((name, i) => [name, present[i]]));
  for (const name of new Set(old.keys()).difference(new Set(wanted))) old.get(name).remove();

  let next = parent.firstChild;
  models.forEach((model, i) => {
    const node = old.get(wanted[i]);
    if (node) patch_node(node, model);
    if (node && (node === next || is_in_use(node))) next = node.nextSibling;
    else parent.insertBefore(node ?? model, next);
  });
}

/* Gives the parent these children.  An element with the same name and key is kept, and with it the focus, the
 * selection and the scroll position.  If the element with the focus is gone, the parent gets the focus: on a
 * neighbour, the next key would act on another transaction. */
export function patch(parent, ...children) {
  const had_focus = parent.contains(document.activeElement);
  patch_children(parent, to_nodes(children));
  if (had_focus && !parent.contains(document.activeElement)) parent.focus({ preventScroll: true });
}
