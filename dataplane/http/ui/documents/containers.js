// The list of containers.

import { ifVersion, listContainers, path, request } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { abbreviate, duration, number, size, time } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { may, mayOnAllLabels } from "../shared/permissions.js";
import { route } from "../shared/routes.js";
import { sampleOffer } from "../shared/samples.js";
import {
  badge,
  button,
  card,
  checkbox,
  errorNotice,
  field,
  input,
  loading,
  numeric,
  roomy,
  secondary,
  select,
  table,
  toast,
} from "../shared/widgets.js";
import { showSettings } from "./settings.js";

/** @import { Container } from "../shared/types.js" */

const RENAME_PERMISSIONS = /** @type {const} */ (["get", "put", "delete", "query", "container"]);

/** @param {Container[]} existing */
async function createContainer(existing) {
  const name = input({ required: true, placeholder: "orders" });
  const shardKey = input({ placeholder: "/order/customer" });
  const compact = input({ type: "checkbox" });
  const names = existing.map(({ name }) => /** @type {[string, string]} */ ([name, name]));
  const companion = select([["", "None"], ...names], "");
  companion.addEventListener("change", () => {
    // A co-located container is compact exactly if the other one is.
    compact.disabled = companion.value !== "";
    compact.checked = existing.some((other) => other.name === companion.value && other.compact);
  });
  const isCreated = await ask({
    title: "New container",
    action: "Create",
    content: [
      field("Name", name, "Letters, digits, hyphens, underscores and periods."),
      field(
        "Shard key path (optional)",
        shardKey,
        "Documents with the same value at this path share a shard. It cannot be changed later.",
      ),
      field(
        "Co-locate with",
        companion,
        "Equal shard keys of the two containers share a shard, where they are joined and committed together.",
      ),
      h(
        "div",
        "field",
        checkbox("Compact", compact),
        h("small", "", "Starts on one shard, and spreads as it grows. The placement cannot be changed later."),
      ),
    ],
    submit: () =>
      request("PUT", path`/v1/containers/${name.value.trim()}`, {
        json: {
          shardKeyPath: shardKey.value.trim() || undefined,
          compact: compact.checked || undefined,
          colocateWith: companion.value || undefined,
        },
        headers: ifVersion(undefined),
      }),
  });
  if (isCreated) location.hash = route("documents", { container: name.value.trim() });
}

/** @param {string} name */
function renameContainer(name) {
  const newName = input({ required: true, placeholder: name });
  return ask({
    title: "Rename this container",
    action: "Rename",
    content: [
      h("p", "", "Queries, endpoints and grants that name ", h("strong", "", name), " are not updated."),
      field("New name", newName, "Letters, digits, hyphens, underscores and periods."),
    ],
    async submit() {
      await request("POST", path`/v1/containers/${name}/rename`, { json: { newName: newName.value.trim() } });
      toast(`Renamed ${name}`);
    },
  });
}

/** @param {string} name */
function deleteContainer(name) {
  const confirmation = input({ required: true });
  return ask({
    title: "Delete this container?",
    action: "Delete container",
    danger: true,
    content: [
      h("p", "", "This deletes ", h("strong", "", name), " with all its documents and indexes."),
      h("p", "", "For a limited time, ", h("code", "", "phoenixmldb-cluster container undelete"), " brings it back."),
      field("Type its name to confirm", confirmation),
    ],
    async submit() {
      if (confirmation.value !== name) throw new Error("the name does not match");
      await request("DELETE", path`/v1/containers/${name}`);
      toast(`Deleted ${name}`);
    },
  });
}

/** @param {boolean} isCompact @param {string[]} colocated */
function placement(isCompact, colocated) {
  return [
    isCompact ? "Compact" : h("span", "muted", "Spread"),
    colocated.length > 0 && h("div", "muted", `with ${abbreviate(colocated).join(", ")}`),
  ];
}

export function containerList() {
  const body = h("div", "containers", loading());
  /** @type {Container[]} */
  let containers = [];
  const create = () => createContainer(containers);

  /** @param {Container} container */
  const row = (
    { name, documents, bytes, shardKeyPath, compact, colocated, indexes, historyMs, expireAfterMs, createdMs, labels },
  ) => [
    h(
      "a",
      { class: "named", href: route("documents", { container: name }) },
      icon("database"),
      h("span", "", name),
    ),
    documents === undefined ? "–" : number(documents),
    bytes === undefined ? "–" : size(bytes),
    shardKeyPath ? h("code", { title: shardKeyPath }, shardKeyPath) : h("span", "muted", "Document name"),
    placement(compact ?? false, colocated ?? []),
    indexes.length > 0
      ? indexes.map((index) => h("code", { class: "chip", title: index }, index))
      : h("span", "muted", "None"),
    historyMs ? duration(historyMs) : h("span", "muted", "Off"),
    expireAfterMs ? badge(`after ${duration(expireAfterMs)}`, "warn") : h("span", "muted", "Off"),
    time(createdMs),
    [
      button(`Settings of ${name}`, async () => await showSettings(name) && refresh(), {
        icon: "options",
        kind: "quiet icon-only",
      }),
      RENAME_PERMISSIONS.every((permission) => mayOnAllLabels(permission, { name, labels })) &&
      button(`Rename ${name}`, async () => await renameContainer(name) && refresh(), {
        icon: "pencil",
        kind: "quiet icon-only",
      }),
      mayOnAllLabels("container", { name, labels }) &&
      button(`Delete ${name}`, async () => await deleteContainer(name) && refresh(), {
        icon: "trash",
        kind: "quiet icon-only",
      }),
    ],
  ];

  async function refresh() {
    try {
      // Counting needs every shard, but the names are available without a quorum.
      containers = await listContainers({ parameters: { counts: true, timeout: "5s" } }).catch(() => listContainers());
      const columns = [
        "Name",
        numeric("Documents"),
        numeric("Size"),
        roomy("Shard key"),
        roomy("Placement"),
        { title: "Indexes", class: "roomy-only indexes" },
        roomy("History"),
        secondary("Expiry"),
        { title: "Created", class: "created" },
        { title: "", class: "actions" },
      ];
      fill(
        body,
        containers.length > 0
          ? table(columns, containers.map(row))
          : sampleOffer(refresh, button("Create a container", create)),
      );
    } catch (error) {
      fill(body, h("div", "padded", errorNotice(error, button("Retry", refresh))));
    }
  }

  refresh();
  return h(
    "div",
    "page",
    card(
      "Containers",
      may("container") && button("New container", create, { icon: "plus", kind: "primary" }),
      body,
    ),
  );
}
