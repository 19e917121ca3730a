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
 * @property {string | null} gateway_failure
 * @property {string[]} unheard_by
 * @property {{usual_seconds: number} | null} writes
 * @property {{free_bytes: number, reserve_bytes: number, full: boolean} | null} disk
 *
 * @typedef {object} Replica
 * @property {string} host
 * @property {number} behind
 * @property {number} waiting_calls
 * @property {number} timers
 * @property {number} calls
 * @property {number} call_seconds
 * @property {number | null} state_bytes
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
/** Rates and latencies are averages over about this time. */
const WINDOW_MS = 5000;
const order = /** @type {HTMLSelectElement} */ (byId("order"));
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
function hostState({ alive, absence, unheard_by: unheardBy, gateway_failure: failure }) {
  if (!alive) return [span("bad", "down")];
  if (absence) return [span("weak", "not participating"), small("faint", absence)];
  return [
    span("good", "up"),
    unheardBy.length > 0 && small("weak", `unreachable from ${unheardBy.join(", ")}`),
    failure && small("bad", `gateway down: ${failure}`),
  ];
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

/**
 * The replicas of each server in the recent reports, the oldest first.
 * @type {{time: number, replicas: Map<number, Replica[]>}[]}
 */
const samples = [];

/** @type {(servers: Server[]) => void} */
function sample(servers) {
  const time = performance.now();
  samples.push({ time, replicas: new Map(servers.map((it) => [it.id, it.replicas])) });
  while (samples.length > 2 && samples[1].time < time - WINDOW_MS) samples.shift();
}

/**
 * Returns the calls per second, and their mean latency in seconds.
 * @type {(server: Server) => {rate?: number, latency?: number}}
 */
function traffic(server) {
  const [first, last] = [samples[0], samples[samples.length - 1]];
  if (first === last) return {};
  let [calls, seconds] = [0, 0];
  for (const now of server.replicas) {
    const before = first.replicas.get(server.id)?.find((it) => it.host === now.host);
    // A replica that restarts counts from 0 again.
    if (!before || before.calls > now.calls) continue;
    calls += now.calls - before.calls;
    seconds += now.call_seconds - before.call_seconds;
  }
  return { rate: (1000 * calls) / (last.time - first.time), latency: calls > 0 ? seconds / calls : undefined };
}

/** @type {(number: number) => string} */
const rounded = (number) => (number > 0 && number < 10 ? number.toFixed(1) : count(Math.round(number)));

/** @type {(server: Server) => number | undefined} */
const size = (server) => latest(server)?.state_bytes ?? undefined;

/** @type {(bytes: number) => string} */
function sizeText(bytes) {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${power === 0 ? bytes : rounded(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB"][power]}`;
}

/** @type {(number: number | undefined, text: (number: number) => string) => Content[]} */
const figure = (number, text) => [number === undefined ? "–" : text(number)];

/**
 * The orders of the servers. The largest value comes first.
 * @type {Record<string, (server: Server) => number | undefined>}
 */
const ORDERS = {
  health: (it) => ({ bad: 2, weak: 1, good: 0 })[health(it)],
  rate: (it) => traffic(it).rate,
  latency: (it) => traffic(it).latency,
  size,
};

/** @type {(status: Status) => void} */
function showServers({ cluster: { servers } }) {
  const wanted = filter.value.toLowerCase();
  const found = servers.filter((it) => `${it.name ?? ""} ${it.class}`.toLowerCase().includes(wanted));
  const ranked = found.map((server) => ({ server, rank: ORDERS[order.value](server) ?? -1 }));
  const rows = ranked.sort((one, other) => other.rank - one.rank).slice(0, ROWS_MAX).map((it) => it.server);
  byId("shown").textContent = rows.length < servers.length ? `${rows.length} of ${count(servers.length)}` : "";
  byId("servers").replaceChildren(
    table(rows, [
      ["Server", "wrap", (it) => [element("bdi", {}, it.name ?? (it.id === 0 ? it.class : `server ${it.id}`)), small("faint", `${it.class}, ${it.protocol}`)]],
      ["State", "", serverState],
      ["Leader", "", (it) => [it.leader ?? "–"]],
      ["Tolerance left", "", (it) => [span(tolerance(it), `${it.effective_tolerance} of ${it.tolerance}`)]],
      ["Replicas", "wrap", replicas],
      ["Calls/s", "number", (it) => figure(traffic(it).rate, rounded)],
      ["Latency", "number", (it) => figure(traffic(it).latency, (seconds) => `${rounded(seconds * 1000)} ms`)],
      ["Size", "number", (it) => figure(size(it), sizeText)],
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
    ...finding(hosts.filter((it) => it.gateway_failure).length, "bad", "gateways down"),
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
  sample(servers);
  showServers(status);
  order.onchange = filter.oninput = () => showServers(status);
}

for (;;) {
  let failure = "";
  const start = performance.now();
  try {
    show(/** @type {Status} */ (await load("status.json")));
    byId("updated").textContent = `updated at ${new Date().toLocaleTimeString()}`;
  } catch (error) {
    failure = error instanceof TypeError ? "this host does not answer" : /** @type {Error} */ (error).message;
    byId("summary").replaceChildren(span("chip bad", `out of date: ${failure}`));
  }
  byId("content").classList.toggle("stale", failure !== "");
  // The report of a large cluster takes long, and the hosts have other work.
  const pause = Math.min(10000, Math.max(1000, 3 * (performance.now() - start)));
  await new Promise((resolve) => setTimeout(resolve, pause));
}
