// The frame of the console: navigation, theme, cluster health and the signed-in user.

import { AccessScreen } from "./access/screen.js";
import { ClusterScreen } from "./cluster/screen.js";
import { DocumentsScreen } from "./documents/screen.js";
import { visibleEditor } from "./editor/editor.js";
import { MetricsScreen } from "./metrics/screen.js";
import { ModulesScreen } from "./modules/screen.js";
import { QueryScreen } from "./query/screen.js";
import { ReferenceScreen } from "./reference/screen.js";
import { ADMISSION } from "./shared/advice.js";
import { ApiError, requestJson, session } from "./shared/api.js";
import { clusterStatus, toneOf } from "./shared/cluster-status.js";
import { confirmDiscard, openDialog } from "./shared/dialogs.js";
import { fill, h, patch } from "./shared/dom.js";
import { capitalize, visible } from "./shared/format.js";
import { icon } from "./shared/icons.js";
import { isAdministrator, setCaller } from "./shared/permissions.js";
import { parseRoute } from "./shared/routes.js";
import { forgetUserData, load, save } from "./shared/storage.js";
import {
  badge,
  button,
  emptyState,
  errorNotice,
  isFindKey,
  loading,
  MODIFIER_KEY,
  table,
  toasts,
} from "./shared/widgets.js";
import { takeResponse } from "./sign-in/code-flow.js";
import { useTokens } from "./sign-in/credentials.js";
import { signIn } from "./sign-in/dialog.js";
import { StatisticsScreen } from "./statistics/screen.js";

/** @import { Caller, Screen } from "./shared/types.js" */

/** @type {{id: string, title: string, icon: import("./shared/icons.js").IconName, create: () => Screen}[]} */
const PAGES = [
  { id: "query", title: "Query", icon: "terminal", create: () => new QueryScreen() },
  { id: "documents", title: "Documents", icon: "database", create: () => new DocumentsScreen() },
  { id: "modules", title: "Modules", icon: "module", create: () => new ModulesScreen() },
  { id: "cluster", title: "Cluster", icon: "cluster", create: () => new ClusterScreen() },
  { id: "metrics", title: "Metrics", icon: "chart", create: () => new MetricsScreen() },
  { id: "top-queries", title: "Top queries", icon: "gauge", create: () => new StatisticsScreen() },
  { id: "access", title: "Access", icon: "key", create: () => new AccessScreen() },
  { id: "api", title: "API", icon: "book", create: () => new ReferenceScreen() },
];

const SHORTCUTS = [
  ["Run the query", `${MODIFIER_KEY} Enter`],
  ["Show the query plan", `${MODIFIER_KEY} Shift Enter`],
  ["Save the document or module", `${MODIFIER_KEY} S`],
  ["Find and replace", `${MODIFIER_KEY} F`],
  ["Go to the next match", "Enter"],
  ["Go to the previous match", "Shift Enter"],
  ["Fold or unfold a block", `${MODIFIER_KEY} .`],
  ["Complete a name", "Ctrl Space"],
  ["Comment or uncomment", `${MODIFIER_KEY} /`],
  ["Move the focus out of an editor", "Esc Tab"],
  ["Show this list", "?"],
];

const main = h("main", { tabindex: -1 }, loading());
const heading = h("h1");
const health = h("a", { class: "health", href: "#cluster", hidden: true });
const account = h("div", "row");
const themeSwitch = h("div");
const links = PAGES.map((page) => h("a", { href: `#${page.id}` }, icon(page.icon), page.title));
const accessLink = links[PAGES.findIndex(({ id }) => id === "access")];
accessLink.hidden = true;

/** Screens are kept, so that query results survive a visit to another screen. @type {Map<string, Screen>} */
const screens = new Map();
/** @type {Screen | undefined} */
let current;
let currentHash = location.hash;
let isAdmitted = false;
let isSigningIn = false;

function showRoute() {
  const { screen: id, parameters } = parseRoute(location.hash);
  const page = PAGES.find((page) => page.id === id) ?? PAGES[0];
  currentHash = location.hash;
  heading.textContent = page.title;
  document.title = `${page.title} · PhoenixmlDb`;
  links.forEach((link, index) => link.ariaCurrent = PAGES[index] === page ? "page" : null);
  if (!isAdmitted) return;
  const screen = screens.get(page.id) ?? page.create();
  screens.set(page.id, screen);
  if (screen !== current) {
    current?.hide?.();
    current = screen;
    fill(main, screen.element);
  }
  screen.show(parameters);
}

async function navigate() {
  if (current?.hasUnsavedChanges?.() && !await confirmDiscard()) history.replaceState(null, "", currentHash || "#");
  else showRoute();
}

/** @param {string} theme "light", "dark", or empty to follow the system. */
function applyTheme(theme) {
  document.documentElement.dataset.theme = theme;
  const isDark = theme ? theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  const other = isDark ? "light" : "dark";
  const toggle = () => {
    save("theme", other);
    applyTheme(other);
    themeSwitch.querySelector("button")?.focus();
  };
  fill(
    themeSwitch,
    button(`Switch to the ${other} theme`, toggle, { icon: isDark ? "sun" : "moon", kind: "quiet icon-only" }),
  );
}

function showShortcuts() {
  const rows = SHORTCUTS.map(([action, keys]) => [action, keys.split(" ").map((key) => h("kbd", "", key))]);
  openDialog("Keyboard shortcuts", "", table(["Action", "Keys"], rows));
}

function showHealth() {
  const { cluster, error, isDenied } = clusterStatus;
  health.hidden = isDenied;
  const state = error || !cluster
    ? badge(error?.code === "UNREACHABLE" ? "unreachable" : "unknown", "bad")
    : badge(cluster.health, toneOf(cluster.health));
  const isStandby = cluster?.standby?.role === "standby";
  patch(health, h("span", "wide-only", cluster?.clusterId), isStandby && badge("read-only standby", "info"), state);
}

function signOut() {
  forgetUserData();
  // The address can name a document, and hold a filter.
  history.replaceState(null, "", `#${parseRoute(location.hash).screen}`);
  location.reload();
}

/** @param {Caller} caller */
function admit(caller) {
  const leave = button("Sign out", signOut, { kind: "quiet", title: "Also clears the query tabs and the history" });
  const name = h(
    "span",
    { class: "user wide-only", title: `${visible(caller.user)}, with the roles ${caller.roles.join(", ")}` },
    icon("user"),
    h("span", "one-line", visible(caller.name || caller.user)),
  );
  fill(account, caller.user ? [name, leave] : !caller.open && button("Sign in", () => promptSignIn()));
  isAdmitted = true;
  setCaller(caller);
  accessLink.hidden = !isAdministrator();
  clusterStatus.poll();
  // Showing the route again would discard the edits of a user who had to sign in again.
  if (current?.hasUnsavedChanges?.()) return;
  // What a screen offers depends on the caller's grants.
  current?.hide?.();
  current = undefined;
  showRoute();
}

/** @param {unknown} [reason] Why the previous credentials were not accepted. */
async function promptSignIn(reason) {
  if (isSigningIn) return;
  isSigningIn = true;
  const caller = await signIn({ reason, keepsPage: Boolean(session.authorization || current?.hasUnsavedChanges?.()) });
  isSigningIn = false;
  if (caller) admit(caller);
}

async function start() {
  let reason = "This cluster requires authentication.";
  try {
    /** @type {Caller} */
    const caller = await requestJson("GET", "/v1/whoami");
    if (caller.user || !caller.loginRequired) return admit(caller);
  } catch (error) {
    const { status, message, help } = ApiError.from(error);
    if (status !== 401) return fill(main, h("div", "page", errorNotice(error, button("Retry", start))));
    if (ADMISSION.test(help)) reason = `${capitalize(message)}. ${capitalize(help)}`;
  }
  fill(
    main,
    emptyState(
      "user",
      "Sign in to continue",
      reason,
      button("Sign in", () => promptSignIn(), { kind: "primary" }),
    ),
  );
  promptSignIn();
}

/** @param {Promise<import("./sign-in/code-flow.js").Tokens>} tokens */
async function finishSignIn(tokens) {
  try {
    admit(await useTokens(await tokens));
  } catch (error) {
    promptSignIn(error);
    await start();
  }
}

function closeSignInWindow() {
  fill(main, emptyState("user", "You can close this window", "The sign-in continues in the console's first window."));
  close();
}

fill(
  document.body,
  button("Skip to content", () => main.focus(), { kind: "skip" }),
  h(
    "a",
    { class: "brand", href: "#query", "aria-label": "PhoenixmlDb" },
    h("img", { src: "logo.svg", alt: "" }),
    h("span", "", "PhoenixmlDb"),
  ),
  h("nav", { "aria-label": "Screens" }, links),
  h(
    "header",
    "topbar",
    heading,
    health,
    button("Keyboard shortcuts", showShortcuts, { icon: "keyboard", kind: "quiet icon-only wide-only" }),
    themeSwitch,
    account,
  ),
  main,
  toasts,
);

session.requestSignIn = promptSignIn;
clusterStatus.addEventListener("change", showHealth);
addEventListener("hashchange", navigate);
addEventListener("beforeunload", (event) => current?.hasUnsavedChanges?.() && event.preventDefault());
addEventListener("keydown", ({ key, target }) => {
  if (key === "?" && target instanceof Element && !target.closest("input, textarea, .editor, dialog")) showShortcuts();
});
// An editor renders only its visible lines, so the browser's search would miss the rest. A second press still opens it.
addEventListener("keydown", (event) => {
  if (isFindKey(event) && !event.defaultPrevented && visibleEditor()?.search()) event.preventDefault();
});
applyTheme(load("theme", ""));
const providerResponse = takeResponse();
showRoute();
if (providerResponse === "forwarded") closeSignInWindow();
else if (providerResponse) finishSignIn(providerResponse);
else start();
