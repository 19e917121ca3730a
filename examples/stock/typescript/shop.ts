// Orders plums before they are delivered, with the types that openapi-typescript has generated.

import { setTimeout as sleep } from "node:timers/promises";
import createClient, { type Client } from "openapi-fetch";
import type { paths } from "./stock.js";

const headers = { Authorization: `Bearer ${process.env.TOKEN}` };
const urls = (process.env.GATEWAYS ?? "http://127.0.0.1:8080").split(",");
const clients = urls.map((baseUrl) => createClient<paths>({ baseUrl, headers }));

type Params = { path: { server: string }; header: { "Idempotency-Key": string } };
type Send<T> = (client: Client<paths>, params: Params) => Promise<T>;

/** Repeats a request with one key, at each host in turn, until its answer is final. */
async function once<T extends { response: Response }>(send: Send<T>): Promise<T> {
  const key = crypto.randomUUID();
  const params = { path: { server: "berlin" }, header: { "Idempotency-Key": key } };
  for (let attempt = 0; attempt < 30; attempt++) {
    const answer = await send(clients[attempt % clients.length], params).catch(() => null);
    if (answer && ![408, 429].includes(answer.response.status) && answer.response.status < 500) return answer;
    await sleep(1000);
  }
  throw new Error(`the outcome of the request with the key ${key} is unknown`);
}

const body = { item: "plums", count: 4 };

const refused = await once((client, params) => client.POST("/stock/{server}/sell", { params, body }));
if (refused.error && "exception" in refused.error) console.log(`sold out: ${refused.error.exception.left} left`);

// This request is a long poll, which the delivery ends.
const waiting = once((client, params) => client.POST("/stock/{server}/backorder", { params, body }));
await once((client, params) => client.POST("/stock/{server}/deliver", { params, body }));
const { data: order, error } = await waiting;
if (!order) throw new Error(error?.detail);
console.log(`sold ${order.count} ${order.item}`);
