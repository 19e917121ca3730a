// Draws the tracks on a canvas. Positions are in nautical miles east and north of the antenna.

const LINE = 13; // line height of a data block, in pixels
const LETTER = 7.3;
const CELL = 6; // cell size of the grid that keeps data blocks from overlapping, in pixels
const CORNERS = [[1, -1], [1, 1], [-1, -1], [-1, 1]];
const TRENDS = { climb: "↑", descent: "↓", level: " " };

const style = getComputedStyle(document.documentElement);
const colours = Object.fromEntries(
  ["line", "coast", "dim", "track", "warn", "alarm", "chosen"].map((name) => [name, style.getPropertyValue(`--${name}`)]),
);

export const isEmergency = (track) => "emergency" in track;
export const isOnGround = (track) => track.alt_baro === "ground";
export const speedOf = (track) => Math.round(Math.hypot(track.east, track.north));

/** Converts a longitude and latitude to nautical miles east and north of the antenna. */
export function miles(picture, [lon, lat]) {
  const east = ((lon - picture.lon + 540) % 360) - 180;
  return [east * 60 * Math.cos(((lat + picture.lat) * Math.PI) / 360), (lat - picture.lat) * 60];
}

/** Returns the lines of a data block: name, then flight level, trend and ground speed. G marks a GNSS altitude. */
function dataBlock(track, alert) {
  const feet = track.alt_baro ?? track.alt_geom;
  const level = feet === undefined ? "---" : String(Math.max(0, Math.round(feet / 100))).padStart(3, "0");
  const mark = feet !== track.alt_baro ? "G" : "";
  const lines = [track.name, `${isOnGround(track) ? "GND" : level}${mark}${TRENDS[track.phase]}${speedOf(track)}`];
  if (isEmergency(track)) lines.unshift(`EMERG ${track.squawk}`);
  else if (alert) lines[0] += alert.now ? " !!" : " !";
  else if (track.state === "coasting") lines[0] += " CST";
  return lines;
}

export class Scope {
  picture = null;
  /** The corner where each track's data block was last drawn, so that blocks do not jump around. */
  #corners = new Map();
  #taken = new Set();

  /** `view` has the centre, the range, the selected track and the coast; scopes may share it. */
  constructor(canvas, view) {
    Object.assign(this, { canvas, view, pen: canvas.getContext("2d") });
    new ResizeObserver(() => this.draw()).observe(canvas);
  }

  /** Converts a longitude and latitude to canvas coordinates. */
  pixel(place) {
    const [east, north] = miles(this.picture, place);
    return [this.width / 2 + (east - this.view.east) * this.scale, this.height / 2 - (north - this.view.north) * this.scale];
  }

  draw() {
    const { canvas, pen } = this;
    [this.width, this.height] = [canvas.clientWidth, canvas.clientHeight];
    [canvas.width, canvas.height] = [this.width * devicePixelRatio, this.height * devicePixelRatio];
    this.scale = Math.min(this.width, this.height) / 2 / this.view.range;
    if (!this.picture || !this.scale) return;
    pen.scale(devicePixelRatio, devicePixelRatio);
    pen.font = "12px monospace";
    pen.textBaseline = "top";
    this.#drawMap();
    this.#drawTracks();
  }

  #stroke(points) {
    this.pen.beginPath();
    for (const point of points) this.pen.lineTo(...point);
    this.pen.stroke();
  }

  #drawMap() {
    const { pen, picture, view } = this;
    pen.strokeStyle = colours.coast;
    const near = view.coast.filter((line) => Math.hypot(...miles(picture, line[0])) < 1000);
    for (const line of near) this.#stroke(line.map((place) => this.pixel(place)));
    const [x, y] = this.pixel([picture.lon, picture.lat]);
    const step = [5, 10, 20, 50].find((nm) => nm * this.scale > 70) ?? 100;
    [pen.strokeStyle, pen.fillStyle] = [colours.line, colours.dim];
    for (let nm = step; nm <= 300; nm += step) {
      pen.beginPath();
      pen.arc(x, y, nm * this.scale, 0, 2 * Math.PI);
      pen.stroke();
      pen.fillText(`${nm} NM`, x - nm * this.scale * Math.SQRT1_2, y + nm * this.scale * Math.SQRT1_2);
    }
  }

  #drawTracks() {
    const { pen, picture } = this;
    const pixels = new Map(picture.tracks.map((track) => [track.number, this.pixel([track.lon, track.lat])]));
    const alerts = new Map();
    for (const alert of picture.alerts.toSorted((a, b) => a.now - b.now)) {
      for (const number of alert.tracks) alerts.set(number, alert);
      pen.strokeStyle = alert.now ? colours.alarm : colours.warn;
      pen.setLineDash(alert.now ? [] : [3, 3]);
      this.#stroke(alert.tracks.map((number) => pixels.get(number)).filter(Boolean));
    }
    pen.setLineDash([]);
    // The most important tracks get space for their data blocks first.
    const order = ["chosen", "alarm", "warn", "track", "dim"];
    const shown = picture.tracks
      .map((track) => ({ track, at: pixels.get(track.number), colour: this.#colourOf(track, alerts.get(track.number)) }))
      .filter(({ at: [x, y] }) => x > 0 && y > 0 && x < this.width && y < this.height)
      .sort((a, b) => order.indexOf(a.colour) - order.indexOf(b.colour));
    this.#taken = new Set(shown.flatMap(({ at: [x, y] }) => cells(x - 2, y - 2, 4, 4)));
    const before = this.#corners;
    this.#corners = new Map();
    for (const { track, at, colour } of shown) {
      pen.strokeStyle = pen.fillStyle = colours[colour];
      this.#drawTarget(track, at);
      const isNeeded = colour === "chosen" || isEmergency(track);
      if (this.height > 200 && (isNeeded || track.state !== "tentative")) {
        this.#drawBlock(track, at, dataBlock(track, alerts.get(track.number)), before.get(track.number), isNeeded);
      }
    }
  }

  #colourOf(track, alert) {
    if (track.number === this.view.selected) return "chosen";
    if (isEmergency(track) || alert?.now) return "alarm";
    if (alert) return "warn";
    return track.state === "confirmed" ? "track" : "dim";
  }

  /** Draws the aircraft, a line to its predicted position in one minute, and its trail. */
  #drawTarget(track, [x, y]) {
    const { pen, scale } = this;
    pen.strokeRect(x - 2.5, y - 2.5, 5, 5);
    this.#stroke([[x, y], [x + (track.east / 60) * scale, y - (track.north / 60) * scale]]);
    track.history.forEach((place, age) => {
      const [left, top] = this.pixel(place);
      pen.globalAlpha = 0.8 - age * 0.1;
      pen.fillRect(left - 1, top - 1, 2, 2);
    });
    pen.globalAlpha = 1;
  }

  /** Draws a data block at the first free corner. If no corner is free, omits the block unless `isNeeded` is set. */
  #drawBlock(track, [x, y], lines, last, isNeeded) {
    const [width, height] = [Math.max(...lines.map((line) => line.length)) * LETTER, lines.length * LINE];
    const box = ([dx, dy]) => [dx > 0 ? x + dx + 2 : x + dx - width - 2, y + dy - height / 2];
    const hasRoom = (corner) => {
      const [left, top] = box(corner);
      const isInside = left > 0 && top > 0 && left + width < this.width && top + height < this.height;
      return isInside && !cells(left, top, width, height).some((cell) => this.#taken.has(cell));
    };
    // Prefer the corners that point away from the velocity line.
    const ahead = ([dx, dy]) => 2 * dx * track.east - dy * track.north;
    const sides = CORNERS.toSorted((a, b) => ahead(a) - ahead(b));
    const corners = [16, 34].flatMap((length) => sides.map(([dx, dy]) => [dx * length, dy * length]));
    const corner = [last ?? corners[0], ...corners].find(hasRoom) ?? (isNeeded ? corners[0] : null);
    if (!corner) return;
    this.#corners.set(track.number, corner);
    const [left, top] = box(corner);
    for (const cell of cells(left, top, width, height)) this.#taken.add(cell);
    lines.forEach((line, row) => this.pen.fillText(line, left, top + row * LINE));
    this.pen.globalAlpha = 0.4;
    this.#stroke([[x, y], [x + corner[0], y + corner[1]]]);
    this.pen.globalAlpha = 1;
  }
}

function cells(left, top, width, height) {
  const all = [];
  for (let x = Math.floor(left / CELL); x * CELL < left + width; x++) {
    for (let y = Math.floor(top / CELL); y * CELL < top + height; y++) all.push(x * 4096 + y);
  }
  return all;
}
