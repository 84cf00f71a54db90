// The form that calls a stored endpoint and shows its response as text.

import { path, send } from "../shared/api.js";
import { ask } from "../shared/dialogs.js";
import { fill, h } from "../shared/dom.js";
import { highlighted, languageOf } from "../shared/editor.js";
import { duration } from "../shared/format.js";
import { icon } from "../shared/icons.js";
import { EXPANSION_CHARACTERS } from "../shared/limits.js";
import { badge, errorNotice, field, input, loading, notice } from "../shared/widgets.js";

const BODY_TYPES = {
  xml: "application/xml; charset=utf-8",
  json: "application/json",
  text: "text/plain; charset=utf-8",
  xquery: "application/xquery",
};

/** Reads only as much of a response as can be shown. @param {Response} response */
async function readStart(response) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  while (reader && text.length < EXPANSION_CHARACTERS) {
    const { done, value } = await reader.read();
    if (done) return { text, isComplete: true };
    text += value;
  }
  await reader?.cancel();
  return { text: text.slice(0, EXPANSION_CHARACTERS), isComplete: !reader };
}

/** @param {import("../shared/types.js").Endpoint} endpoint */
export function callForm(endpoint) {
  const isUpdating = !endpoint.methods.includes("GET");
  const fields = endpoint.parameters.map(({ name, type, required }) => {
    const attributes = { placeholder: [type, !required && "optional"].filter(Boolean).join(", "), required };
    return { name, type, control: name === "body" ? h("textarea", { rows: 3, ...attributes }) : input(attributes) };
  });
  const method = isUpdating || fields.some(({ name }) => name === "body") ? "POST" : "GET";
  const output = h("div", { class: "stack tight", role: "status" });
  const submit = h("button", "button", icon("play"), "Send");

  /** @param {SubmitEvent} event */
  async function call(event) {
    event.preventDefault();
    if (submit.ariaBusy) return;
    const warning = {
      title: "Call this endpoint?",
      content: h("p", "", "It changes documents, which cannot be undone."),
      action: "Call endpoint",
    };
    if (isUpdating && !await ask(warning)) return;
    const parameters = new URLSearchParams();
    let body;
    for (const { name, type, control } of fields.filter(({ control }) => control.value)) {
      if (name === "body") body = control.value;
      else if (/[*+]$/.test(type)) control.value.split(",").forEach((value) => parameters.append(name, value.trim()));
      else parameters.append(name, control.value);
    }
    submit.ariaBusy = "true";
    fill(output, loading());
    try {
      const startedMs = performance.now();
      const response = await send(method, path`/app/${endpoint.name}`, {
        parameters,
        body,
        headers: body ? { "Content-Type": BODY_TYPES[languageOf(body)] } : {},
      });
      const { text, isComplete } = await readStart(response);
      const facts = [
        response.headers.get("Content-Type"),
        duration(performance.now() - startedMs),
        !isComplete && "only the start is shown",
      ];
      fill(
        output,
        h(
          "div",
          "row",
          badge(String(response.status), response.ok ? "good" : "bad"),
          h("small", "muted", facts.filter(Boolean).join(" · ")),
        ),
        text && h("div", "code-box", highlighted(text, languageOf(text))),
      );
    } catch (error) {
      fill(output, errorNotice(error));
    }
    submit.ariaBusy = null;
  }

  return h(
    "form",
    { class: "card pane", "aria-label": "Call the endpoint", onsubmit: call },
    h(
      "header",
      "bar",
      h("span", `method ${method.toLowerCase()}`, method),
      h("code", "grow", endpoint.template ?? endpoint.path),
      submit,
    ),
    h(
      "div",
      "pane-body padded stack",
      endpoint.error && notice("bad", endpoint.error),
      fields.length > 0
        ? h("div", "field-grid", fields.map(({ name, control }) => field(`$${name}`, control)))
        : h("p", "muted", "This endpoint has no parameters."),
      output,
    ),
  );
}
