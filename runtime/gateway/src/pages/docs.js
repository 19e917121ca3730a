// The API page. It turns each operation of the OpenAPI document into a form that sends the request.

import { authorization, byId, element, load } from "./page.js";

/**
 * @typedef {object} Schema
 * @property {string} [$ref]
 * @property {string | string[]} [type]
 * @property {string} [format]
 * @property {string} [contentEncoding]
 * @property {string} [description]
 * @property {string} [const]
 * @property {string[]} [enum]
 * @property {string[]} [examples]
 * @property {string[]} [required]
 * @property {number} [minItems]
 * @property {number} [minLength]
 * @property {Schema[]} [anyOf]
 * @property {Schema} [items]
 * @property {Schema[]} [prefixItems]
 * @property {Record<string, Schema>} [properties]
 * @property {Schema | false} [additionalProperties]
 *
 * @typedef {{name: string, in: string, required?: boolean, description?: string, schema: Schema}} Parameter
 * @typedef {{content?: Record<string, {schema: Schema}>}} Payload
 *
 * @typedef {object} Operation
 * @property {string} operationId
 * @property {string[]} tags
 * @property {string} [description]
 * @property {Parameter[]} [parameters]
 * @property {Payload} [requestBody]
 * @property {Record<string, Payload>} responses
 *
 * @typedef {{parameters?: Parameter[]} & {[verb in "post" | "get" | "put" | "delete"]?: Operation}} Path
 *
 * @typedef {object} Api
 * @property {{title: string, description: string}} info
 * @property {{name: string, description?: string}[]} tags
 * @property {Record<string, Path>} paths
 * @property {{schemas: Record<string, Schema>}} components
 */

const SHOWN_CHARACTERS_MAX = 100_000;
const KEY = "Idempotency-Key";

const api = /** @type {Api} */ (
  await load("openapi.json").catch((error) => {
    byId("content").after(element("p", { className: "bad" }, `${error.message}; reload the page to try again`));
    throw error;
  })
);

/** @type {(schema: Schema) => string} */
const nameOf = (schema) => schema.$ref?.split("/").at(-1) ?? "";
/** @type {(schema: Schema) => Schema} */
const resolved = (schema) => api.components.schemas[nameOf(schema)] ?? schema;
/** @type {(payload: Payload | undefined) => Schema | undefined} */
const schemaOf = (payload) => Object.values(payload?.content ?? {})[0]?.schema;
/** @type {() => string} */
const newKey = () => Array.from(crypto.getRandomValues(new Uint32Array(4)), (it) => it.toString(16)).join("-");

/** @type {(text: string | undefined) => (Node | string)[]} */
const prose = (text) => (text ?? "").split("`").map((part, place) => (place % 2 ? element("code", {}, part) : part));

/**
 * Returns a valid value. An object inside an object of the same class is null.
 * @param {Schema} given
 * @param {string[]} enclosing
 * @returns {unknown}
 */
function sample(given, enclosing = []) {
  if (enclosing.includes(nameOf(given)) || enclosing.length > 3) return null;
  const schema = resolved(given);
  const [first] = schema.anyOf ?? [];
  const known = schema.const ?? schema.enum?.[0] ?? schema.examples?.[0];
  if (first) return sample(first, enclosing);
  if (known !== undefined) return known;
  if (schema.format?.startsWith("date")) return new Date().toISOString().slice(0, schema.format === "date" ? 10 : 24);
  if (schema.prefixItems) return schema.prefixItems.map((it) => sample(it, enclosing));
  if (schema.items) return Array(schema.minItems ?? 0).fill(sample(schema.items, enclosing));
  if (schema.type === "object") {
    // Arguments with a default value are left out.
    const isShown = (/** @type {string} */ name) => enclosing.length > 0 || schema.required?.includes(name);
    const members = Object.entries(schema.properties ?? {}).filter(([name]) => isShown(name));
    return Object.fromEntries(members.map(([name, it]) => [name, sample(it, [...enclosing, nameOf(given)])]));
  }
  return { string: "a".repeat(schema.minLength ?? 0), boolean: false }[String(schema.type)] ?? 0;
}

/**
 * Writes a type in the notation of TypeScript, and adds the named types in it to `named`.
 * @param {Schema} schema
 * @param {Set<string>} named
 * @returns {string}
 */
function notation(schema, named) {
  if (schema.$ref) {
    named.add(nameOf(schema));
    return nameOf(schema);
  }
  if (schema.anyOf) return schema.anyOf.map((it) => notation(it, named)).join(" | ");
  if (schema.prefixItems) return `[${schema.prefixItems.map((it) => notation(it, named)).join(", ")}]`;
  if (schema.items) return `Array<${notation(schema.items, named)}>`;
  if (schema.additionalProperties) return `Record<string, ${notation(schema.additionalProperties, named)}>`;
  if (schema.properties) {
    const members = Object.entries(schema.properties).map(([name, it]) => {
      const line = `${name}${schema.required?.includes(name) ? "" : "?"}: ${notation(it, named)}${comment(it)}`;
      return `\n${line}`.replaceAll("\n", "\n  ");
    });
    return `{${members.join("")}\n}`;
  }
  const values = schema.const === undefined ? schema.enum : [schema.const];
  const form = schema.format ?? schema.contentEncoding ?? schema.examples?.map((it) => `such as "${it}"`)[0];
  return values?.map((it) => `"${it}"`).join(" | ") ?? [schema.type].flat().join(" | ") + (form ? ` (${form})` : "");
}

/** @type {(schema: Schema) => string} */
const comment = (schema) => (schema.description ? `  // ${schema.description.replaceAll(/\s+/g, " ")}` : "");

/** @type {(operation: Operation) => string} */
function types(operation) {
  /** @type {Set<string>} */
  const named = new Set();
  const [body, result, raised] = [operation.requestBody, operation.responses[200], operation.responses[422]];
  const lines = Object.entries({ body, result, exceptions: raised }).flatMap(([label, payload]) => {
    const schema = schemaOf(payload);
    return schema ? [`${label}: ${notation(resolved(schema), named)}`] : [];
  });
  // The loop also visits the names that it adds.
  for (const name of named) {
    const schema = api.components.schemas[name] ?? {};
    lines.push(`\n${name} = ${notation(schema, named)}${comment(schema)}`);
  }
  return lines.join("\n");
}

/** @type {(response: Response) => Promise<Node[]>} */
async function answer(response) {
  const status = element("p", { className: response.ok ? "good" : "bad" }, `${response.status} ${response.statusText}`);
  if (response.headers.get("Content-Type") === "application/octet-stream") {
    const blob = await response.blob();
    return [status, element("a", { href: URL.createObjectURL(blob), download: "blob" }, `Save ${blob.size} bytes`)];
  }
  const text = await response.text();
  const shown = text && text.length < SHOWN_CHARACTERS_MAX ? JSON.stringify(JSON.parse(text), null, 2) : text;
  return [status, element("pre", {}, shown.slice(0, SHOWN_CHARACTERS_MAX))];
}

/** @type {(word: string) => string} */
const quoted = (word) => `'${word.replaceAll("'", "'\\''")}'`;

/** @type {(verb: string, path: string, operation: Operation, shared: Parameter[]) => HTMLElement} */
function form(verb, path, operation, shared) {
  const fields = [...shared, ...(operation.parameters ?? [])].map((parameter) => {
    const { name, required, schema } = parameter;
    const value = parameter.in === "query" && required ? String(sample(schema)) : "";
    const placeholder = name === KEY ? "filled in for each call" : "";
    return { parameter, input: element("input", { name, value, placeholder, required: parameter.in === "path" }) };
  });
  const schema = schemaOf(operation.requestBody);
  const file = schema?.format === "binary" && element("input", { type: "file", required: true });
  const text = schema && !file ? JSON.stringify(sample(schema), null, 2) : "";
  const body = text && element("textarea", { value: text, rows: Math.min(text.split("\n").length + 1, 20), spellcheck: false });
  const [command, output] = [element("pre", {}), element("div", { className: "answer", role: "status" })];
  const repeat = element("button", { type: "button", hidden: true }, "Repeat with the same key");
  let key = "";

  const send = async () => {
    const url = new URL(".", location.href);
    /** @type {Record<string, string>} */
    const headers = {};
    let filled = path.slice(1);
    for (const { parameter: { name, in: place, required }, input } of fields) {
      const value = input.value || (name === KEY ? key : "");
      if (place === "path") filled = filled.replace(`{${name}}`, () => encodeURIComponent(value));
      if (place === "query" && (value || required)) url.searchParams.set(name, value);
      if (place === "header" && value) headers[name] = value;
    }
    url.pathname += filled;
    const options = Object.entries(headers).map(([name, value]) => `-H ${quoted(`${name}: ${value}`)}`);
    const data = [body && `--json ${quoted(body.value)}`, file && "-T FILE"].filter(Boolean);
    const words = [`curl -X ${verb} ${quoted(url.href)}`, '-H "Authorization: Bearer $TOKEN"', ...options, ...data];
    command.textContent = words.join(" \\\n  ");
    repeat.hidden = !headers[KEY];
    output.replaceChildren(element("p", { className: "faint" }, "Waiting for the response…"));
    try {
      const all = { ...headers, ...authorization(), ...(body && { "Content-Type": "application/json" }) };
      const content = body ? body.value : (file && file.files?.[0]) || null;
      output.replaceChildren(...(await answer(await fetch(url, { method: verb, headers: all, body: content }))));
    } catch (error) {
      output.replaceChildren(element("p", { className: "bad" }, `No response: ${/** @type {Error} */ (error).message}`));
    }
  };
  repeat.onclick = send;
  /** @type {(event: Event) => void} */
  const onsubmit = (event) => {
    event.preventDefault();
    key = newKey();
    send();
  };
  return element(
    "form",
    { onsubmit },
    element("p", {}, ...prose(operation.description)),
    element("details", {}, element("summary", {}, "Types"), element("pre", {}, types(operation))),
    ...fields.map(({ parameter: { name, description }, input }) =>
      element("label", {}, `${name} `, element("span", { className: "faint" }, ...prose(description)), input),
    ),
    (body || file) && element("label", {}, "Body", body || file),
    element("div", { className: "row" }, element("button", { type: "submit" }, "Send"), repeat),
    output,
    command,
  );
}

/** @type {(tag: string) => HTMLElement[]} */
function operations(tag) {
  return Object.entries(api.paths).flatMap(([path, { parameters, ...verbs }]) =>
    Object.entries(verbs)
      .filter(([, operation]) => operation.tags.includes(tag))
      .map(([name, operation]) => {
        const verb = name.toUpperCase();
        const summary = element(
          "summary",
          {},
          element("span", { className: "verb" }, verb),
          element("span", { className: "path" }, path),
          element("span", { className: "faint" }, ...prose(operation.description?.split(/(?<=\.)\s/)[0])),
        );
        const details = element("details", { className: "operation" }, summary);
        details.dataset.id = operation.operationId;
        details.addEventListener("toggle", () => details.append(form(verb, path, operation, parameters ?? [])), { once: true });
        return details;
      }),
  );
}

document.title = `${api.info.title}: API`;
byId("title").textContent = api.info.title;
byId("content").append(
  element("p", { className: "faint" }, ...prose(api.info.description)),
  ...api.tags.flatMap(({ name, description }) => [
    element("h2", {}, name),
    element("p", {}, ...prose(description)),
    ...operations(name),
  ]),
);
