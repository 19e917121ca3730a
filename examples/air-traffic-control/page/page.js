// Polls the server for data, and handles keyboard and pointer input.

import { Scope, isEmergency, isOnGround, miles, speedOf } from "./scope.js";
import { count, element, isDown, item, show, showReports, showSystem } from "./system.js";

const HOME = { east: 0, north: 0, range: 40 };
const POLL_MS = 500;
const ALERTS_SHOWN = 50;

const view = { ...HOME, selected: null, coast: [] };
export const scope = new Scope(element("scope"), view);
const twin = new Scope(element("twin"), view);
const troubles = new Map();
let frame = 0;

function redraw() {
  frame ||= requestAnimationFrame(() => {
    frame = 0;
    scope.draw();
    twin.draw();
  });
}

/** Polls a file and passes its contents to `take`, which may return an error message to display. */
async function follow(name, take) {
  const answer = await fetch(name, { signal: AbortSignal.timeout(5000) })
    .then((answer) => (answer.ok ? answer.json() : undefined))
    .catch(() => undefined);
  setTimeout(follow, POLL_MS, name, take);
  troubles.set(name, answer === undefined ? "The program has exited or cannot be reached, so this picture is old." : take(answer));
  show(element("trouble"), [...troubles.values()].find(Boolean) ?? "");
}

function showPicture(picture) {
  scope.picture = picture;
  show(element("summary"), `${picture.tracks.length} aircraft · ${picture.seconds.toFixed(0)} s (${picture.time_base})`);
  const urgent = picture.alerts.toSorted((a, b) => b.now - a.now).slice(0, ALERTS_SHOWN);
  const alerts = [
    ...picture.tracks.filter(isEmergency).map((track) => item(`EMERGENCY ${track.name}: squawk ${track.squawk}`, "alarm")),
    ...urgent.map((alert) => item(alert.text, alert.now ? "alarm" : "warn")),
  ];
  if (picture.alerts.length > ALERTS_SHOWN) alerts.push(item(`and ${picture.alerts.length - ALERTS_SHOWN} more`));
  element("alerts").replaceChildren(...(alerts.length ? alerts : [item("None")]));
  element("notes").replaceChildren(...picture.notes.map((note) => item(`Feed: ${note}`, "warn")));
  showReports(picture.sensors);
  // A screen reader should announce a new selection, but not every update of the selected track.
  element("selected").ariaLive = "off";
  showSelected();
  redraw();
  element("scope").classList.toggle("stale", picture.stale_s > 0);
  if (picture.stale_s > 0) return `Stale: no update for ${picture.stale_s} s. The feed is silent, or the database has lost its majority.`;
}

function showTwin(state) {
  element("contrast").hidden = !state;
  if (!state) return;
  const down = isDown(state.host);
  const lost = state.lost + (down ? state.picture.messages : 0);
  twin.picture = down ? { ...state.picture, tracks: [] } : state.picture;
  const now = down ? `Down with ${state.host}` : `On ${state.host}: ${twin.picture.tracks.length} aircraft`;
  show(element("twin-state"), `${now}, ${count(lost)} reports lost`, down || lost ? "alarm" : "");
}

function showSelected() {
  const track = scope.picture?.tracks.find((track) => track.number === view.selected);
  const parts = !track ? [] : [
    track.name,
    track.hex === "000000" ? "radar only" : `${track.hex} (${track.type})`,
    isOnGround(track) ? "on the ground" : "alt_baro" in track && `${count(track.alt_baro)} ft`,
    "alt_geom" in track && `${count(track.alt_geom)} ft geometric`,
    `${speedOf(track)} kt`,
    track.squawk && `squawk ${track.squawk}`,
    track.state,
  ];
  show(element("selected"), parts.filter(Boolean).join(" · "));
}

function select(track) {
  view.selected = track?.number;
  element("selected").ariaLive = "polite";
  showSelected();
}

/** Selects the next or previous aircraft and brings it into view. */
function step(by) {
  const tracks = scope.picture?.tracks ?? [];
  const at = tracks.findIndex((track) => track.number === view.selected);
  const track = tracks.at(at < 0 ? Math.min(by, 0) : (at + by) % tracks.length);
  select(track);
  if (!track) return;
  const [east, north] = miles(scope.picture, [track.lon, track.lat]);
  if (Math.hypot(east - view.east, north - view.north) > view.range * 0.9) Object.assign(view, { east, north });
}

const zoom = (factor) => (view.range = Math.min(320, Math.max(2.5, view.range * factor)));
const KEYS = {
  "+": () => zoom(Math.SQRT1_2),
  "=": () => zoom(Math.SQRT1_2),
  "-": () => zoom(Math.SQRT2),
  0: () => Object.assign(view, HOME),
  arrowleft: () => (view.east -= view.range / 5),
  arrowright: () => (view.east += view.range / 5),
  arrowup: () => (view.north += view.range / 5),
  arrowdown: () => (view.north -= view.range / 5),
  n: () => step(1),
  p: () => step(-1),
  escape: () => select(null),
};

addEventListener("keydown", (event) => {
  const act = KEYS[event.key.toLowerCase()];
  if (!act || event.ctrlKey || event.metaKey || event.altKey || event.target.closest("aside")) return;
  event.preventDefault();
  act();
  redraw();
});
for (const button of document.querySelectorAll("[data-key]")) {
  button.onclick = () => {
    KEYS[button.dataset.key]();
    redraw();
  };
}

// One pointer pans the view, two zoom it, and a tap selects an aircraft.
const pointers = new Map();
const apart = (a, b) => Math.hypot(a.clientX - b.clientX, a.clientY - b.clientY);
let moved = 0;
scope.canvas.onpointerdown = (event) => {
  scope.canvas.setPointerCapture(event.pointerId);
  pointers.set(event.pointerId, event);
  moved = 0;
};
scope.canvas.onpointermove = (event) => {
  const before = pointers.get(event.pointerId);
  if (!before) return;
  const other = [...pointers.values()].find((pointer) => pointer !== before);
  if (other) zoom((apart(before, other) + 1) / (apart(event, other) + 1));
  view.east -= (event.clientX - before.clientX) / scope.scale / pointers.size;
  view.north += (event.clientY - before.clientY) / scope.scale / pointers.size;
  moved += apart(before, event);
  pointers.set(event.pointerId, event);
  redraw();
};
scope.canvas.onlostpointercapture = (event) => pointers.delete(event.pointerId);
scope.canvas.onclick = ({ offsetX, offsetY }) => {
  if (moved > 6 || !scope.picture) return;
  const distance = (track) => {
    const [x, y] = scope.pixel([track.lon, track.lat]);
    return Math.hypot(x - offsetX, y - offsetY);
  };
  select(scope.picture.tracks.filter((track) => distance(track) < 30).sort((a, b) => distance(a) - distance(b))[0]);
  redraw();
};
scope.canvas.onwheel = (event) => {
  event.preventDefault();
  zoom(1.15 ** Math.sign(event.deltaY));
  redraw();
};

follow("scope.json", showPicture);
follow("twin.json", showTwin);
follow("system.json", showSystem);
view.coast = (await (await fetch("coast.json")).json()).coordinates;
