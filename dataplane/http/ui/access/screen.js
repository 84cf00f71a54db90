// The Access screen: users, roles, API keys and identity providers.

import { ApiError, session } from "../shared/api.js";
import { fill, h, Latest } from "../shared/dom.js";
import { route } from "../shared/routes.js";
import { button, errorNotice, focusWithoutTabStop, loading, TabList } from "../shared/widgets.js";
import { keysView } from "./keys.js";
import { providersView } from "./providers.js";
import { rolesView } from "./roles.js";
import { usersView } from "./users.js";

const VIEWS = [
  { id: "users", title: "Users", load: usersView },
  { id: "roles", title: "Roles", load: rolesView },
  { id: "keys", title: "API keys", load: keysView },
  { id: "providers", title: "Providers", load: providersView },
];

export class AccessScreen {
  #view = VIEWS[0];
  #latest = new Latest();
  #tabs = new TabList(
    "Access",
    VIEWS.map(({ title }) => title),
    (title) => location.hash = route("access", { view: VIEWS.find((view) => view.title === title)?.id }),
  );
  #body = h("div", { role: "tabpanel" });
  element = h("div", "page stack access", h("div", "container-tabs", this.#tabs.element), this.#body);

  /** @param {URLSearchParams} parameters */
  show(parameters) {
    this.#view = VIEWS.find(({ id }) => id === parameters.get("view")) ?? VIEWS[0];
    this.#tabs.select(this.#view.title);
    fill(this.#body, loading());
    this.#refresh();
  }

  hide() {
    this.#latest.abort();
  }

  async #refresh() {
    const signal = this.#latest.next();
    const content = await this.#view.load(() => this.#refresh()).catch((error) => this.#failure(error));
    if (signal.aborted) return;
    const hadFocus = this.#body.contains(document.activeElement);
    fill(this.#body, content);
    if (hadFocus) focusWithoutTabStop(this.#body);
  }

  /** @param {unknown} error */
  #failure(error) {
    const isDenied = error instanceof ApiError && [401, 403].includes(error.status);
    return errorNotice(
      error,
      isDenied
        ? button("Sign in as an administrator", () => session.requestSignIn())
        : button("Retry", () => this.#refresh()),
    );
  }
}
