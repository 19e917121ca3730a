// The parts that the status page and the API page share: creating elements, and asking for the token.
// Text from a program enters a page only as text nodes.

const TOKEN = "cmsl-token";

/**
 * Creates an element. Children that are empty or false are left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {...(Node | string | false | null | undefined)} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function element(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children.flatMap((child) => child || []));
  return made;
}

/**
 * @param {string} id
 * @returns {HTMLElement}
 */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** @returns {Record<string, string>} The header that carries the token, if there is one. */
export function authorization() {
  const token = sessionStorage.getItem(TOKEN);
  return token ? { Authorization: `Bearer ${token}` } : {};
}

/**
 * Shows the form, and waits until it is submitted.
 * @param {string} refusal Why the previous token was refused.
 * @returns {Promise<void>}
 */
function askForToken(refusal) {
  const [form, input] = [byId("login"), /** @type {HTMLInputElement} */ (byId("token"))];
  byId("refusal").textContent = sessionStorage.getItem(TOKEN) ? refusal : "";
  sessionStorage.removeItem(TOKEN);
  [form.hidden, byId("content").hidden] = [false, true];
  input.focus();
  return new Promise((resolve) => {
    form.onsubmit = (event) => {
      event.preventDefault();
      sessionStorage.setItem(TOKEN, input.value.replace(/^\s*Bearer |[^!-~]/g, ""));
      [input.value, form.hidden] = ["", true];
      resolve();
    };
  });
}

/**
 * Fetches a JSON document, and asks for a token until the gateway accepts one.
 * @param {string} path
 * @returns {Promise<unknown>}
 */
export async function load(path) {
  for (;;) {
    const response = await fetch(path, { headers: authorization(), signal: AbortSignal.timeout(8000) });
    const body = await response.json();
    if (response.ok) {
      byId("content").hidden = false;
      return body;
    }
    if (response.status !== 401 && response.status !== 403) {
      throw new Error(body.detail);
    }
    await askForToken(body.detail);
  }
}

// `cmsl run` prints links that end with the token. A browser sends that part to no server.
const linked = new URLSearchParams(location.hash.slice(1)).get("token");
if (linked) {
  sessionStorage.setItem(TOKEN, linked.replace(/[^!-~]/g, ""));
  history.replaceState(null, "", location.pathname);
}
