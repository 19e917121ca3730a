// The system panel next to the scope: hosts, report counters, and a log of the changes between polls.

const LOG_LINES = 40;
const FAILOVER_MS = 3000; // time after a new ballot within which the sensors report their latency

export const element = (id) => document.getElementById(id);
export const count = (number) => number.toLocaleString("en");
const milliseconds = (micros) => (micros / 1000).toFixed(micros < 10000 ? 1 : 0);

/** Sets an element's text. All text goes through this function, so it is never interpreted as markup. */
export function show(target, text, className = "") {
  if (target.textContent !== String(text)) target.textContent = text;
  target.className = className;
  return target;
}

export const item = (text, className) => show(document.createElement("li"), text, className);

/** The state at the last poll. */
const hosts = new Map();
const sensors = new Map();
let leading = null;
let failover = null;

export const isDown = (name) => hosts.get(name)?.alive === false;

function log(text, className) {
  element("log").prepend(item(`${new Date().toLocaleTimeString("en-GB")} ${text}`, className));
  element("log").children[LOG_LINES]?.remove();
}

async function press(name) {
  const act = isDown(name) ? "restart" : "kill";
  const request = { method: "POST", headers: { "X-Token": location.hash.slice(1) } };
  const answer = await fetch(`/hosts/${name}/${act}`, request).catch(() => null);
  if (answer?.ok) log(`${name} ${act}ed`, "warn");
  else log(`${name} was not ${act}ed: open the address printed by this run`, "alarm");
}

/** Returns the table row of a host. Rows are reused so that a button keeps the focus. */
function rowOf(name) {
  if (!hosts.has(name)) {
    const row = element("hosts").insertRow();
    const cells = Array.from({ length: 7 }, () => row.insertCell());
    const button = cells[6].appendChild(document.createElement("button"));
    button.onclick = () => press(name);
    hosts.set(name, { row, cells, button, alive: true });
  }
  return hosts.get(name);
}

function roleOf(replica, { protocol, epoch }) {
  if (protocol === "logical") return replica.votes && replica.ballot === epoch ? "member" : "spare";
  return replica.leads ? "leader" : "follower";
}

function showHost({ name, alive }, database, hasButtons) {
  const host = rowOf(name);
  if (alive !== host.alive) log(alive ? `${name} is back` : `${name} is suspected: it does not respond`);
  host.alive = alive;
  const replica = database?.replicas.find((replica) => replica.host === name);
  const role = !alive ? "down" : !replica ? "no replica" : roleOf(replica, database);
  const values = [name, role, replica?.ballot, replica?.issued, replica?.behind, replica?.state_hash?.slice(0, 6)];
  values.forEach((value, column) => show(host.cells[column], value ?? "–"));
  host.row.className = { down: "alarm", leader: "good", member: "good" }[role] ?? "";
  show(host.button, alive ? "Kill" : "Restart");
  host.button.ariaLabel = `${host.button.textContent} ${name}`;
  host.button.hidden = !hasButtons;
}

/** Logs changes of leader. Under `protocol logical` a member takes the leader's place, and its ballot is the epoch. */
function followLeader(leader, { protocol }) {
  const isLogical = protocol === "logical";
  if (leading && (leader.ballot !== leading.ballot || (!isLogical && leader.host !== leading.host))) {
    log(isLogical ? `new epoch ${leader.ballot}` : `new ballot ${leader.ballot}: ${leader.host} leads`);
    failover = { until: performance.now() + FAILOVER_MS, longest: 0, after: leading.issued };
  }
  if (failover?.after < leader.issued) {
    log(`${leader.host} has committed its first commands, up to ${leader.issued}`, "good");
    delete failover.after;
  }
  leading = leader;
}

/** Displays system.json. Returns an error message if the database is unavailable, or an empty string. */
export function showSystem({ buttons, cluster }) {
  const database = cluster?.servers.find((server) => server.name === "database");
  const all = cluster?.hosts ?? [...hosts.keys()].map((name) => ({ name, alive: false }));
  for (const host of all) showHost(host, database, buttons && location.hash);
  const leader = database?.replicas.find((replica) => ["leader", "member"].includes(roleOf(replica, database)));
  if (leader) followLeader(leader, database);
  let hint = buttons && !location.hash ? "To kill hosts, open the address printed by this run." : "";
  if (!database && !leading) hint = "No replicated database is running.";
  show(element("hint"), hint);
  const isAway = leading && (database ? database.state === "unavailable" : !cluster);
  return isAway ? "Too many hosts are down: the display is frozen until they return." : "";
}

/** Compares the reports ever acknowledged to the sensors with those that the database holds now. */
export function showReports(all) {
  const working = all.filter(({ sensor, sent }) => sent !== sensors.get(sensor)?.sent);
  for (const now of all) {
    const acknowledged = Math.max(now.acknowledged, sensors.get(now.sensor)?.acknowledged ?? 0);
    sensors.set(now.sensor, { ...now, acknowledged });
  }
  const sum = (of) => [...sensors.values()].reduce((total, sensor) => total + of(sensor), 0);
  const most = (key) => Math.max(...working.map((sensor) => sensor[key]));
  const missing = sum((sensor) => Math.max(0, sensor.acknowledged - sensor.stored));
  show(element("missing"), count(missing), missing ? "alarm" : "good");
  if (working.length === 0) return;
  show(element("frames"), count(most("frames")));
  show(element("sent"), `${count(sum((sensor) => sensor.sent))} / ${count(sum((sensor) => sensor.acknowledged))}`);
  show(element("resent"), count(sum((sensor) => sensor.resent)));
  show(element("latency"), `${milliseconds(most("p50"))} / ${milliseconds(most("p99"))} ms`);
  if (failover?.until) {
    failover.longest = Math.max(failover.longest, most("longest"));
    if (performance.now() > failover.until) delete failover.until;
    show(element("failover"), failover.until ? "being measured" : `${milliseconds(failover.longest)} ms`);
  }
}
