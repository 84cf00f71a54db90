// Lists, creates and drops the indexes of a container.

import { path, request, requestJson } from "../shared/api.js";
import { ask, openDialog } from "../shared/dialogs.js";
import { debounce, fill, h, patch } from "../shared/dom.js";
import { capitalize, plural, shellQuote } from "../shared/format.js";
import { VECTOR_DIMENSIONS_MAX } from "../shared/limits.js";
import { mayOnAllLabels } from "../shared/permissions.js";
import { badge, button, errorNotice, field, input, loading, notice, select, table } from "../shared/widgets.js";

/** @import { Index } from "../shared/types.js" */

const BUILD_POLL_MS = 1000;

/** @type {Record<string, import("../shared/widgets.js").Tone | undefined>} */
const TONES = { complete: "good", building: "info", failed: "bad" };

/** @param {string} definition @param {string} scope Empty for a local index. */
function withScope(definition, scope) {
  if (!scope) return definition;
  // The server would read the scope as one more path.
  if (/(^|[,:])$/.test(definition.trim())) throw new Error("the definition is incomplete");
  return `${definition.trim()} ${scope}`;
}

/** @param {Index} index */
function isVectorIndex({ definition }) {
  return / as vector\(\d+\)$/.test(definition);
}

/** Counting asks every shard, so it is done only to find invalid vectors, and may fail. @param {string} container */
async function listIndexes(container) {
  /** @param {boolean} [counts] @returns {Promise<{indexes: Index[]}>} */
  const list = (counts) => requestJson("GET", path`/v1/containers/${container}/indexes`, { parameters: { counts } });
  const listed = await list();
  const needsCounts = listed.indexes.some(isVectorIndex) && listed.indexes.every(({ state }) => state !== "building");
  return needsCounts ? list(true).catch(() => listed) : listed;
}

/** @param {string} container @param {Index} index */
function failureNotice(container, { name, failure = "", enforced }) {
  const rebuild = h("code", "", `phoenixmldb-cluster index rebuild ${container} ${shellQuote(name)}`);
  const effect = enforced ? "but it still rejects new duplicates" : "so it is only a local index";
  return notice(
    "bad",
    `The build of ${name} has failed, ${effect}`,
    h("p", "", capitalize(failure)),
    h("p", "", "Correct the documents. Then drop the index and create it again, or run ", rebuild, "."),
  );
}

/** @param {{name: string, labels: string[]}} container */
export function showIndexes({ name: container, labels }) {
  const mayChange = mayOnAllLabels("container", { name: container, labels });
  const list = h("div", "framed", loading());
  const failedBuilds = h("div", { class: "stack tight", hidden: true });
  const failure = h("div");
  const name = input({ required: true, placeholder: "by-total" });
  const definition = input({ required: true, placeholder: "total as number" });
  const dimensions = input({ type: "number", min: 1, max: VECTOR_DIMENSIONS_MAX, placeholder: "none" });
  const scope = select([["", "Local"], ["global", "Global"], ["unique", "Unique"]], "");
  const form = h(
    "form",
    { class: "index-form", onsubmit: create },
    field("Name", name),
    field("Definition", definition),
    field("Vector dimensions", dimensions),
    field("Scope", scope),
    h("button", "button primary", "Create index"),
  );
  const examples = ["@status", "item/@sku", "date as date", "item as text"].map((example) =>
    h("code", "chip", example)
  );
  const scopes = "A lookup in a global index asks only the shards that have the value. " +
    "A unique index is global, and rejects duplicate values. " +
    "For a vector index, enter a path and its dimensions.";
  const dialog = openDialog(
    `Indexes of ${container}`,
    "wide",
    h(
      "div",
      "stack",
      list,
      failedBuilds,
      mayChange && [form, h("small", "muted", "Other definitions: ", examples), h("small", "muted", scopes)],
      failure,
    ),
  );
  const refreshLater = debounce(BUILD_POLL_MS, () => dialog.open && refresh());
  refresh();

  /** @param {Index} index */
  function row(index) {
    const drop = () =>
      ask({
        title: "Drop this index?",
        content: [
          h("p", "", "Queries that use ", h("strong", "", index.name), " may become slower."),
          index.definition.endsWith(" unique") && (!["failed", "cancelled"].includes(index.state) || index.enforced) &&
          h("p", "", "Duplicate values will no longer be rejected."),
        ],
        action: "Drop index",
        danger: true,
        submit: () => request("DELETE", path`/v1/containers/${container}/indexes/${index.name}`).then(refresh),
      });
    return [
      index.automatic ? `${index.name} (automatic)` : index.name,
      h(
        "div",
        "row tight",
        h("code", "", index.definition),
        isVectorIndex(index) && !!index.unfit && badge(plural(index.unfit, "invalid vector"), "bad"),
      ),
      index.outdated && index.state === "complete"
        ? badge("outdated", "warn")
        : badge(index.state, TONES[index.state] ?? "warn"),
      mayChange && button(`Drop ${index.name}`, drop, { icon: "trash", kind: "quiet icon-only" }),
    ];
  }

  async function refresh() {
    try {
      const { indexes } = await listIndexes(container);
      const columns = ["Name", "Definition", "State", { title: "", class: "actions" }];
      fill(
        list,
        indexes.length > 0
          ? table(columns, indexes.map(row))
          : h("p", "padded muted", "This container has no indexes."),
      );
      const failed = indexes.filter(({ state }) => state === "failed");
      // Patching keeps a screen reader from announcing them again at every poll.
      patch(failedBuilds, failed.map((index) => failureNotice(container, index)));
      failedBuilds.hidden = failed.length === 0;
      if (indexes.some(({ state }) => state === "building")) refreshLater();
    } catch (error) {
      fill(list, errorNotice(error));
    }
  }

  /** @param {SubmitEvent} event */
  async function create(event) {
    event.preventDefault();
    fill(failure);
    try {
      const type = dimensions.value && ` as vector(${dimensions.valueAsNumber})`;
      const scoped = withScope(definition.value.trim() + type, scope.value);
      // The server names an index after its path, which need not be valid as an explicit name.
      const target = name.value.trim() === definition.value.trim() ? scoped.trim() : name.value.trim();
      await request("PUT", path`/v1/containers/${container}/indexes/${target}`, { json: { definition: scoped } });
      form.reset();
      await refresh();
    } catch (error) {
      fill(failure, errorNotice(error));
    }
  }
}
