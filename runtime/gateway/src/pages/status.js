// The status page. It shows what `cmsl status --json` prints, once a second.

import { byId, element, load } from "./page.js";

/**
 * @typedef {object} Host
 * @property {string} name
 * @property {string} address
 * @property {boolean} alive
 * @property {string | null} absence
 * @property {string | null} version
 * @property {string | null} program
 * @property {string[]} unheard_by
 * @property {{usual_seconds: number} | null} writes
 * @property {{free_bytes: number, reserve_bytes: number, full: boolean} | null} disk
 *
 * @typedef {object} Replica
 * @property {string} host
 * @property {number} behind
 * @property {number} waiting_calls
 * @property {number} timers
 * @property {{method: string, seconds: number} | null} running
 * @property {{method: string} | null} interrupted
 * @property {string | null} unreadable
 * @property {{window_seconds: number | null}} request_ids
 *
 * @typedef {object} Server
 * @property {number} id
 * @property {string} class
 * @property {string | null} name
 * @property {string} protocol
 * @property {"available" | "no_leader" | "unavailable"} state
 * @property {string | null} leader
 * @property {number} tolerance
 * @property {number} effective_tolerance
 * @property {number} issued
 * @property {string[]} hosts
 * @property {string[]} missing
 * @property {Replica[]} replicas
 * @property {string | null} blocked
 * @property {string[]} overdue_locks
 * @property {string[]} timer_problems
 * @property {string | null} migration_failure
 * @property {boolean} state_lost
 * @property {boolean} fenced
 *
 * @typedef {{program: string, host: string, cluster: {hosts: Host[], servers: Server[]}}} Status
 * @typedef {Node | string | false | null | undefined} Content
 */

const ROWS_MAX = 200;
const filter = /** @type {HTMLInputElement} */ (byId("filter"));

/** @type {(className: string, text: string) => HTMLElement} */
const span = (className, text) => element("span", { className }, text);
/** @type {(className: string, text: string) => HTMLElement} */
const small = (className, text) => element("small", { className }, text);
/** @type {(number: number | undefined) => string} */
const count = (number) => number?.toLocaleString("en") ?? "–";

/**
 * @template Row
 * @param {Row[]} rows
 * @param {[title: string, className: string, cell: (row: Row) => Content[]][]} columns
 * @returns {HTMLElement}
 */
function table(rows, columns) {
  const head = element("tr", {}, ...columns.map(([title, className]) => element("th", { className }, title)));
  const body = rows.map((row) =>
    element("tr", {}, ...columns.map(([, className, cell]) => element("td", { className }, ...cell(row)))),
  );
  return element("table", {}, element("thead", {}, head), element("tbody", {}, ...body));
}

/** @type {(seconds: number) => string} */
function duration(seconds) {
  if (seconds < 600) return `${seconds} s`;
  if (seconds < 36000) return `${Math.round(seconds / 60)} min`;
  return seconds < 864000 ? `${Math.round(seconds / 3600)} h` : `${count(Math.round(seconds / 86400))} days`;
}

/** @type {(host: Host) => Content[]} */
function hostState({ alive, absence, unheard_by: unheardBy }) {
  if (!alive) return [span("bad", "down")];
  if (absence) return [span("weak", "not participating"), small("faint", absence)];
  return [span("good", "up"), unheardBy.length > 0 && small("weak", `unreachable from ${unheardBy.join(", ")}`)];
}

/** @type {(host: Host) => Content[]} */
function freeSpace({ disk }) {
  if (!disk) return ["–"];
  const isShort = disk.full || disk.free_bytes < disk.reserve_bytes;
  return [span(isShort ? "bad" : "", `${(disk.free_bytes / 2 ** 30).toFixed(1)} GiB`)];
}

/** @type {(server: Server) => "good" | "weak" | "bad"} */
function tolerance(server) {
  if (server.state !== "available") return "bad";
  return server.effective_tolerance < server.tolerance ? "weak" : "good";
}

/** @type {(server: Server) => "good" | "weak" | "bad"} */
const health = (server) =>
  server.blocked || server.migration_failure || server.overdue_locks.length + server.timer_problems.length > 0
    ? "bad"
    : tolerance(server);

/** @type {(server: Server) => Content[]} */
function serverState(server) {
  const notes = server.replicas.flatMap(({ host, running, interrupted, unreadable }) => [
    !server.blocked && running && running.seconds >= 1 && `${running.method} has run for ${Math.round(running.seconds)} s on ${host}`,
    interrupted && `${host} cannot finish ${interrupted.method}`,
    unreadable && `${host}: ${unreadable}`,
  ]);
  const word = server.blocked && server.state === "available" ? "blocked" : server.state.replace("_", " ");
  const loss = server.state_lost && "It was not durable, and has lost its state. Delete it with `kernel delete`.";
  const fence = server.fenced && "It is fenced, because its atomic blocks were decided without it. See `kernel readmit`.";
  const stopped = [loss, fence, server.blocked, server.migration_failure];
  const problems = [...stopped, ...server.overdue_locks, ...server.timer_problems, ...notes];
  return [span(word === "available" ? "good" : "bad", word), ...problems.map((note) => note && small("weak", note))];
}

/** @type {(server: Server) => Content[]} */
function replicas(server) {
  return server.hosts.toSorted().map((host) => {
    const replica = server.replicas.find((it) => it.host === host);
    const isMissing = !replica || server.missing.includes(host);
    return span(isMissing ? "chip bad" : "chip faint", isMissing ? `${host} missing` : host);
  });
}

/** @type {(server: Server) => Replica | undefined} */
const latest = (server) =>
  server.replicas.find((it) => it.host === server.leader) ?? server.replicas.find((it) => it.behind === 0);

/** @type {(server: Server) => Content[]} */
function lag(server) {
  const [slowest] = server.replicas.toSorted((one, other) => other.behind - one.behind);
  return [count(slowest?.behind), slowest && slowest.behind > 0 && small("faint", slowest.host)];
}

/** @type {(server: Server) => Content[]} */
function keyWindow(server) {
  const seconds = latest(server)?.request_ids.window_seconds ?? null;
  return [seconds === null ? "–" : span(seconds < 300 ? "weak" : "", duration(seconds))];
}

/** @type {(status: Status) => void} */
function showServers({ cluster: { servers } }) {
  const wanted = filter.value.toLowerCase();
  const order = { bad: 0, weak: 1, good: 2 };
  const found = servers.filter((it) => `${it.name ?? ""} ${it.class}`.toLowerCase().includes(wanted));
  const rows = found.sort((one, other) => order[health(one)] - order[health(other)]).slice(0, ROWS_MAX);
  byId("shown").textContent = rows.length < servers.length ? `${rows.length} of ${count(servers.length)}` : "";
  byId("servers").replaceChildren(
    table(rows, [
      ["Server", "wrap", (it) => [element("bdi", {}, it.name ?? (it.id === 0 ? it.class : `server ${it.id}`)), small("faint", `${it.class}, ${it.protocol}`)]],
      ["State", "", serverState],
      ["Leader", "", (it) => [it.leader ?? "–"]],
      ["Tolerance left", "", (it) => [span(tolerance(it), `${it.effective_tolerance} of ${it.tolerance}`)]],
      ["Replicas", "wrap", replicas],
      ["Lag", "number", lag],
      ["Commands", "number", (it) => [count(it.issued)]],
      ["Waiting calls", "number", (it) => [count(latest(it)?.waiting_calls)]],
      ["Timers", "number", (it) => [count(latest(it)?.timers)]],
      ["Keys kept for", "number", keyWindow],
    ]),
  );
}

/** @type {(status: Status) => void} */
function show(status) {
  const { hosts, servers } = status.cluster;
  /** @type {(number: number, className: string, what: string) => Content[]} */
  const finding = (number, className, what) =>
    number > 0 ? [span(`chip ${className}`, `${number} ${number === 1 ? what.replace("s ", " ") : what}`)] : [];
  const findings = [
    ...finding(hosts.filter((it) => !it.alive).length, "bad", "hosts down"),
    ...finding(servers.filter((it) => tolerance(it) === "bad").length, "bad", "servers unavailable"),
    ...finding(servers.filter((it) => it.blocked).length, "bad", "servers blocked"),
    ...finding(servers.filter((it) => it.overdue_locks.length > 0).length, "bad", "servers with overdue locks"),
    ...finding(servers.filter((it) => it.migration_failure).length, "bad", "servers with failed migrations"),
    ...finding(servers.filter((it) => it.timer_problems.length > 0).length, "bad", "servers with failing timers"),
    ...finding(servers.filter((it) => tolerance(it) === "weak").length, "weak", "servers with less tolerance"),
  ];
  document.title = `${status.program}: status`;
  byId("title").textContent = status.program;
  const summary = element("span", {}, ...(findings.length > 0 ? findings : [span("chip good", "healthy")]));
  // A screen reader announces every replacement.
  if (byId("summary").textContent !== summary.textContent) byId("summary").replaceChildren(summary);
  byId("hosts").replaceChildren(
    table(hosts, [
      ["Host", "wrap", (it) => [it.name, it.name === status.host && span("faint", " (this one)")]],
      ["State", "", hostState],
      ["Address", "", (it) => [it.address]],
      ["Leads", "number", (it) => [count(servers.filter((server) => server.leader === it.name).length)]],
      ["Replicas", "number", (it) => [count(servers.filter((server) => server.hosts.includes(it.name)).length)]],
      ["Disk write", "number", (it) => [it.writes ? `${(it.writes.usual_seconds * 1000).toFixed(1)} ms` : "–"]],
      ["Free space", "number", freeSpace],
      ["Program", "", (it) => [it.program ? `${it.program.slice(0, 8)}, CMSL ${it.version}` : "–"]],
    ]),
  );
  showServers(status);
  filter.oninput = () => showServers(status);
}

for (;;) {
  let failure = "";
  try {
    show(/** @type {Status} */ (await load("status.json")));
    byId("updated").textContent = `updated at ${new Date().toLocaleTimeString()}`;
  } catch (error) {
    failure = error instanceof TypeError ? "this host does not answer" : /** @type {Error} */ (error).message;
    byId("summary").replaceChildren(span("chip bad", `out of date: ${failure}`));
  }
  byId("content").classList.toggle("stale", failure !== "");
  await new Promise((resolve) => setTimeout(resolve, 1000));
}
