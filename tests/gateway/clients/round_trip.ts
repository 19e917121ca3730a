// Sends extreme values through the generated TypeScript types.

import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { components, paths } from "./zoo.js";

type Schemas = components["schemas"];

const client = createClient<paths>({ baseUrl: process.env.GATEWAY, headers: { Authorization: `Bearer ${process.env.TOKEN}` } });
const params = { path: { server: "main" } };

const numbers: Schemas["numbers"] = {
  yes: true, o: 255, s: -32768, i: 2 ** 31 - 1, l: String(-(2n ** 63n)), us: 65535, ui: 2 ** 32 - 1,
  ul: String(2n ** 64n - 1n), f: "NaN", real: Number.MAX_VALUE, money: "0.0000000000000000000000000001",
};
assert.deepEqual((await client.POST("/echo/{server}/of_numbers", { params, body: { value: numbers } })).data, numbers);

const others: Schemas["others"] = {
  c: "😀", text: '\0"\\\n\u2028', data: "AP8=", octets: "+/8=", rank: "high", day: "0000-01-01", clock: "00:00:00.000000001",
  moment: "1677-09-21T00:12:43.145224192Z", span: "9223372036.854775807s", place: "host1",
  fault: { code: -1, message: "x" }, alarm: "7",
};
assert.deepEqual((await client.POST("/echo/{server}/of_others", { params, body: { value: others } })).data, others);

const containers: Schemas["containers"] = {
  words: ["b", "a"], unique: [-1, 5], ranks: ["low", "high"], triple: [1, 2, 3], by_name: { "": "1" },
  by_number: { "-7": ["high"] }, by_rank: { low: true }, by_day: { "2030-01-31": "1.50" }, by_price: { "1.50": 1 },
  by_shape: [{ key: { "@class": "square", label: "s", side: 2 }, value: 1 }],
};
assert.deepEqual((await client.POST("/echo/{server}/of_containers", { params, body: { value: containers } })).data, containers);

const shapes = await client.POST("/echo/{server}/of_shapes", { params, body: { value: [{ "@class": "circle", radius: 1.5 }, {}, null] } });
assert.deepEqual(shapes.data?.map((it) => (it?.["@class"] === "circle" ? it.radius : it?.label)), [1.5, "", undefined]);

const { data: team } = await client.POST("/echo/{server}/of_team", { params, body: { value: { players: [{ name: "p" }] } } });
const player = team && "players" in team ? team.players[0] : null;
assert.deepEqual(player && "plays_for" in player && player.plays_for, { "@ref": "" });

const header = { "Idempotency-Key": crypto.randomUUID() };
const { error } = await client.POST("/farm::account/{server}/withdraw", { params: { ...params, header }, body: { amount: 5 } });
assert.equal(error && "exception" in error && error.exception.missing, "5");
console.log("ok");
