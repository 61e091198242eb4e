// SPDX-License-Identifier: Apache-2.0
/* The console of txgate: shows the page that the address names, and handles the user's input. */
import { badge, element, make, page_of, patch } from "./dom.js";
import { clock, duration, find_gtrid } from "./format.js";
import {
  count_in_doubt,
  show_checks,
  show_cluster,
  show_doubt,
  show_rollbacks,
  show_search,
  show_transactions,
  show_unknown,
} from "./pages.js";
import { keep_steps } from "./plots.js";
import { failed_checks } from "./problems.js";
import {
  blame,
  cluster,
  doctor,
  is_exposed,
  is_stale,
  load_rules,
  log_in,
  log_out,
  login,
  look_up,
  lookup,
  poll,
  state,
} from "./session.js";
import { show_transaction } from "./transaction.js";
import { show_waits } from "./waits.js";

const TICK_MS = 250;

const PAGES = new Map([
  ["cluster", show_cluster],
  ["transactions", show_transactions],
  ["rollbacks", show_rollbacks],
  ["doubt", show_doubt],
  ["waits", show_waits],
  ["checks", show_checks],
]);

/* --- the address ------------------------------------------------------------------------------ */

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/* The address can bring the secret, as #token=TOKEN or #key=KEY, with an optional &page=PAGE.  A browser sends no
 * fragment, so the secret is in no server's log. */
function take_secret_from_address() {
  const [, secret, page = "cluster"] = location.hash.match(/^#(?:key|token)=(.*?)(?:&page=(.*))?$/) ?? [];
  if (secret === undefined) return;
  log_in(decoded(secret));
  history.replaceState(null, "", `#${page}`);
}

/* Returns the name of the page in the address, and the text after its slash. */
function address() {
  const [name, ...rest] = location.hash.slice(1).split("/"),
    text = decoded(rest.join("/")).trim();
  if (text && (name === "tx" || name === "search")) return [name, text];
  return [PAGES.has(name) ? name : "cluster", ""];
}

/* --- showing ---------------------------------------------------------------------------------- */

/* Without a leader, the lists of running transactions are empty only because nobody could be asked. */
function page_content(name, text, gtrid) {
  if (gtrid) return show_transaction(gtrid);
  if (state.error && (state.key_problem || name === "transactions" || name === "waits")) return show_unknown();
  return text ? show_search(text) : PAGES.get(name)();
}

/* A title states the present.  So an old page loses its own, unless that is only an id. */
function show_page(name, text, gtrid) {
  const { title, kind, body } = page_content(name, text, gtrid);
  const heading =
    is_stale() && !gtrid
      ? make("h1", { class: "bad" }, "The present state is not known")
      : make("h1", { class: kind }, title);
  patch(element("page"), heading, make("div", { class: is_stale() && "old", "data-key": `${name}/${text}` }, body));
}

function show_navigation(name) {
  const counts =
    state && !is_stale()
      ? {
          doubt: [count_in_doubt(), "bad"],
          waits: [state.waits.length, "warn"],
          checks: [failed_checks().length, "warn"],
        }
      : {};
  for (const item of document.querySelectorAll("nav a")) {
    const page = item.hash.slice(1),
      [count, kind] = counts[page] || [];
    item.ariaCurrent = page === name ? "page" : null;
    patch(item, item.firstChild.data, count > 0 && badge(String(count), kind));
  }
}

function show_login() {
  const form = element("login"),
    appears = form.hidden && login.is_needed();
  form.hidden = !login.is_needed();
  element("page").hidden = element("logout").hidden = login.is_needed();
  element("refused").hidden = login.refusal !== "wrong";
  element("exposed").hidden = !is_exposed();
  element("key").disabled = is_exposed();
  element("token").hidden = !login.rules?.has_token;
  if (appears) element("key").focus();
}

/* Says in the banner, the footer and the tab how old the page is. */
function show_age() {
  const is_old = !login.is_needed() && is_stale(),
    as_of = state && clock(state.now_ms);
  const old =
    state && ` This page is stale: it shows the state of ${as_of}, ${duration(Math.max(1000, cluster.age_ms()))} ago.`;
  element("trouble").hidden = !is_old;
  patch(
    element("trouble"),
    is_old && [make("span", { role: "alert" }, `${blame(cluster)}.`), old],
  );
  patch(
    element("updated"),
    state && `As of ${as_of}.`,
    state?.hides_values && " This login sees statements and errors without their values.",
  );
  document.title = is_old ? "stale – txcoord" : "txcoord";
}

function show() {
  const [name, text] = address(),
    gtrid = find_gtrid(text, state?.status.cluster);
  look_up(gtrid);
  show_login();
  show_age();
  show_navigation(name);
  if (document.activeElement !== element("search")) element("search").value = name === "search" ? text : "";

  // A page that cannot be made must not leave the last one standing.
  try {
    keep_steps();
    if (state) show_page(name, text, gtrid);
    else
      patch(
        element("page"),
        is_stale()
          ? make("h1", { class: "bad" }, "The state is not known")
          : make("p", { class: "soft" }, "Asking the cluster…"),
      );
  } catch (error) {
    patch(
      element("page"),
      make("h1", { class: "bad" }, "The state cannot be shown"),
      make("p", {}, `Load the page again, because txgate may have been upgraded. The error: ${error.message}`),
    );
    reportError(error);
  }
}

let shown_troubles = "";

/* An answer grows old without any event, so a timer looks for that. */
function tick() {
  const troubles = [cluster, doctor, lookup].map((source) => source?.trouble() && blame(source)).join();
  if (troubles === shown_troubles) show_age();
  else show();
  shown_troubles = troubles;
  poll(show);
}

/* --- input ------------------------------------------------------------------------------------ */

/* Pages without encryption may not use the clipboard's interface. */
async function copy(button) {
  const code = button.previousElementSibling;
  button.textContent = "Copied";
  try {
    await navigator.clipboard.writeText(code.textContent);
  } catch {
    getSelection().selectAllChildren(code);
    document.execCommand("copy");
    getSelection().removeAllRanges();
  }
}

document.addEventListener("click", ({ target }) => {
  if (target.matches(".copy")) copy(target);
});

function move(step) {
  const rows = [...document.querySelectorAll("main [tabindex]")],
    place = rows.indexOf(document.activeElement.closest("[tabindex]"));
  const row = rows[Math.max(0, Math.min(rows.length - 1, place + step))];
  row?.focus({ preventScroll: true });
  row?.scrollIntoView({ block: "nearest" });
}

/* The header and the banner stay at the top of the window, so the browser must not scroll anything under them. */
const covers = [element("top"), element("trouble")];
const cover_watcher = new ResizeObserver(() => {
  document.documentElement.style.scrollPaddingTop = `${Math.max(...covers.map((one) => one.offsetHeight)) + 8}px`;
});
for (const one of covers) cover_watcher.observe(one);

/* A new page begins at its top.  A page to which the user goes back is where it was. */
history.scrollRestoration = "manual";
addEventListener("scrollend", () => history.replaceState({ top: scrollY }, ""));

function show_from_top() {
  show();
  scrollTo(0, history.state?.top ?? 0);
}

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.altKey || event.metaKey) return;
  const focused = document.activeElement,
    page = document.querySelectorAll("nav a")[event.key - 1];
  if (focused.matches("input")) {
    if (event.key === "Escape" || (event.key === "Enter" && focused.id === "search")) element("page").focus();
  } else if (page) page.click();
  else if (event.key === "/") {
    event.preventDefault();
    element("search").select();
  } else if (event.key === "j") move(1);
  else if (event.key === "k") move(-1);
  else if (event.key === "c" && focused.matches("main [tabindex]")) focused.querySelector(".copy")?.click();
  else if (event.key === "Escape") history.back();
  else if (event.key === "Enter" && focused.dataset.gtrid) location.hash = page_of(focused.dataset.gtrid);
});

/* A search is one entry in the browser's history, however many letters it has. */
element("search").addEventListener("input", ({ target }) => {
  const hash = target.value.trim() ? `#search/${encodeURIComponent(target.value)}` : "#transactions";
  if (address()[0] === "search") history.replaceState(null, "", hash);
  else history.pushState(null, "", hash);
  show_from_top();
});

element("login").addEventListener("submit", (event) => {
  event.preventDefault();
  const { value } = element("key");
  log_in(value.match(/#token=([\w.-]+)/)?.[1] ?? value); // the whole link is as good as its token
  element("key").value = "";
  show();
});

element("logout").addEventListener("click", () => {
  log_out();
  show();
});

addEventListener("hashchange", () => {
  take_secret_from_address();
  element("page").focus({ preventScroll: true });
  show_from_top();
});

/* A browser slows down or stops the timers of a hidden tab. */
document.addEventListener("visibilitychange", tick);
addEventListener("pageshow", tick);

take_secret_from_address();
show();
setInterval(tick, TICK_MS);
load_rules().then(show, show); // after a failure, the first request asks for them again
