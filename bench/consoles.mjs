// `npm run build && node bench/consoles.mjs [view…]`: measures the server CPU time that 100 open consoles
// cost under write load, for each view. To rise above the noise, it applies the load of 2,000 consoles and
// scales the result down. Work that a server shares between all consoles is reported separately.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuSeconds } from '../dist/test/support/process-usage.js';
import { connect } from '../dist/client/index.js';
import { freePorts } from '../dist/test/support/ports.js';
import { ProcessCluster, useProductionTimeouts } from '../dist/test/support/processes.js';

useProductionTimeouts();

const CONSOLES = 100;
const TIMES = 20;
/** The size of a batch of writes, and the interval between batches. */
const LOAD = { atOnce: 20, everyMs: 10 };
const KEYS = 10_000;
const PHASE_MS = 4_000;
/** The consoles are opened at random times within this period. */
const OPENING_MS = 1_500;

const since = Date.now() - 10_000;

/**
 * The requests that `src/web/console` sends for each view while keys change: path and interval in ms
 * (Infinity for a stream).
 */
const VIEWS = {
  cluster: [
    ['v1/cluster', 2_000],
    ...[0, 1, 2].map((id) => [`v1/cluster/series?server=${id}&since=${since}`, 10_000]),
  ],
  folders: [
    ['v1/cluster', 5_000],
    ['v1/keys?prefix=&details=true&delimiter=%2F', 10_000],
  ],
  keys: [
    ['v1/cluster', 5_000],
    // The console rarely refreshes a list of a thousand keys.
    ['v1/keys?prefix=load%2F&details=true&delimiter=%2F', 210_000],
  ],
  live: [
    ['v1/cluster', 5_000],
    ['v1/changes?values=text&newest=20&every=1000&prefix=', Infinity],
  ],
  locks: [
    ['v1/cluster', 5_000],
    ['v1/cluster/holders?what=locks', 5_000],
  ],
  slow: [
    ['v1/cluster', 5_000],
    ['v1/cluster/slow', 10_000],
  ],
};

/** Resolves after the first response, and keeps polling until the process exits. */
async function ask(address, path, everyMs) {
  await sleep(Math.random() * Math.min(everyMs, OPENING_MS));
  const read = () => fetch(address + path, { headers: { 'X-Requested-With': 'fetch' } });
  const first = await read();
  const poll = async ({ body }) => {
    for await (const _ of body);
    await sleep(everyMs);
    void poll(await read());
  };
  void poll(first);
}

/** Simulates consoles that show a view, with their load multiplied by `times`. */
function look(view, consoles, times, addresses) {
  return VIEWS[view].flatMap(([path, everyMs]) => {
    const isStream = everyMs === Infinity;
    return Array.from({ length: isStream ? consoles * times : consoles }, (_, i) =>
      ask(addresses[i % addresses.length], path, isStream ? everyMs : everyMs / times),
    );
  });
}

/** The combined CPU usage of the servers, in percent of one core. */
async function usage(pids) {
  const used = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const before = used();
  const startedMs = performance.now();
  await sleep(PHASE_MS);
  return (100_000 * (used() - before)) / (performance.now() - startedMs);
}

async function main(views) {
  const ports = await freePorts(3);
  const addresses = ports.map((port) => `http://127.0.0.1:${port}/`);
  const cluster = await ProcessCluster.create(3, {}, (id) => ({ HttpPort: ports[id] }));
  cluster.startAll();
  await cluster.leader();
  const pids = (await Promise.all(cluster.ids.map((id) => cluster.status(id)))).map(({ pid }) => pid);
  const client = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
  let written = 0;
  const write = () => {
    for (let i = 0; i < LOAD.atOnce; i++)
      client.put(`load/${written++ % KEYS}`, 'a value of some bytes').catch(() => undefined);
  };
  const timer = setInterval(write, LOAD.everyMs);
  await sleep(6_000);

  /** The servers' CPU usage while the given views are open. */
  const usageWith = async (views, consoles, times) => {
    const readers = fork(import.meta.filename, ['look', views.join(), consoles, times, ...addresses]);
    await once(readers, 'message');
    await sleep(500);
    const taken = await usage(pids);
    readers.kill();
    await sleep(500);
    return taken;
  };
  const startedMs = performance.now();
  const before = written;
  const alone = [await usage(pids)];
  const lines = [];
  for (const view of views) {
    const taken = await usageWith([view], CONSOLES, TIMES);
    alone.push(await usage(pids));
    lines.push([`${CONSOLES} consoles: ${view}`, (taken - (alone.at(-1) + alone.at(-2)) / 2) / TIMES]);
  }
  const rate = ((written - before) * 1_000) / (performance.now() - startedMs);
  clearInterval(timer);
  await sleep(2_000);
  const idle = await usage(pids);
  lines.push(['shared by all views and consoles', (await usageWith(views, addresses.length, 1)) - idle]);
  const writes = alone.reduce((a, b) => a + b) / alone.length - idle;
  console.log(`${rate.toFixed(0)} writes per second use ${writes.toFixed(0)} % of a core`);
  for (const [what, cost] of lines) {
    const share = (100 * cost) / writes;
    console.log(`${what}: ${cost.toFixed(2)} % of a core, ${share.toFixed(1)} % of the cost of the writes`);
  }
  await client.close();
  await cluster[Symbol.asyncDispose]();
}

const [what, ...rest] = process.argv.slice(2);
if (what === 'look') {
  const [views, consoles, times, ...addresses] = rest;
  await Promise.all(
    views.split(',').flatMap((view) => look(view, Number(consoles), Number(times), addresses)),
  );
  process.send('open');
} else await main(what === undefined ? Object.keys(VIEWS) : [what, ...rest]);
