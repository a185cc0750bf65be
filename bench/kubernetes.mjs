// `npm run build && node bench/kubernetes.mjs [--minutes 60] [--kill-every 15]`: runs Kubernetes on three
// servers, with the load of 50 nodes and a few users, and kills the leader periodically. Prints resource
// usage every minute. Exits with 1 if usage grew or anything failed. Requires `node
// test/third-party/programs/install.mjs`.
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { cpuSeconds, memoryUse } from '../dist/test/support/process-usage.js';
import { directoryBytes } from '../dist/bench/systems/directory-bytes.js';
import { startKvraft } from '../dist/test/support/etcd.js';
import { Kubernetes } from '../dist/test/support/kubernetes.js';
import { isAlive, until } from '../dist/test/support/processes.js';

const { values: options } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    'kill-every': { type: 'string', default: '15' },
  },
});
const MINUTE_MS = 60_000;
const forMs = Number(options.minutes) * MINUTE_MS;

const MACHINES = 50;
const LEASE_MS = 10_000;
const OBJECTS = 500;
const CHANGE_MS = 2_000;
const PAGE = 100;
const LIST_MS = 30_000;
const EVENT_MS = 2_000;
const EVENT_TTL_MS = 5 * MINUTE_MS;
/** Events can expire late, because `kube-apiserver` shares one etcd lease among a minute's events. */
const EVENT_LATE_MS = 1.5 * MINUTE_MS;
const SCALE_MS = MINUTE_MS;
const KILL_MS = Number(options['kill-every']) * MINUTE_MS;
/** The time that a restarted server needs to fill its caches. */
const WARM_MINUTES = 8;
/**
 * V8 uses up to 32 MiB for new objects and releases it in a garbage collection, which happens at least once
 * in this period. The minimums of such periods are compared.
 */
const COLLECTED_MINUTES = 15;
/** Growth up to this factor counts as flat. */
const GROWTH_MAX = 1.1;
/** Up to three 64 MiB log segments (one preallocated) and two 32 MiB history files. The rest is for the state. */
const FILES_MIB_MAX = 320;
/** With any store, some requests fail during a failover. Kubernetes and its clients retry them. */
const FAILOVER_MS = 10_000;

const BUSY = '/api/v1/namespaces/busy';
const MAPS = `${BUSY}/configmaps`;
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases';
const DEPLOYMENTS = '/apis/apps/v1/namespaces/busy/deployments';

const startedMs = performance.now();
const endMs = startedMs + forMs;
// Start through the shell, as users do, so that the executable's memory settings apply.
const kvraft = await startKvraft(3, {}, 'sh');
const kubernetes = await Kubernetes.start(kvraft.ports, { 'event-ttl': `${EVENT_TTL_MS / 1_000}s` });
const { api } = kubernetes;
kubernetes.startControllers();

const faults = [];
let requests = 0;
let slowestMs = 0;
let retries = 0;
let killedMs = -Infinity;

function fault(text) {
  faults.push(text);
  console.log(`FAULT at ${minutes().toFixed(1)} min: ${text}`);
}

/** Records the failure of a request that started at `sinceMs`. */
function failed(text, sinceMs) {
  retries++;
  if (sinceMs > killedMs + FAILOVER_MS) fault(text);
}

const minutes = () => (performance.now() - startedMs) / MINUTE_MS;

/** Retries a request until it succeeds, as Kubernetes clients do. */
async function ask(method, path, body) {
  for (let times = 0; ; times++) {
    const sinceMs = performance.now();
    const { status, text } = await api
      .ask(method, path, body)
      .catch((error) => ({ status: 0, text: String(error) }));
    requests++;
    slowestMs = Math.max(slowestMs, performance.now() - sinceMs);
    if (status >= 200 && status < 300) return;
    // An earlier attempt succeeded, but its response was lost.
    if (times > 0 && ((method === 'POST' && status === 409) || (method === 'DELETE' && status === 404)))
      return;
    failed(`${method} ${path}: ${status} ${text}`, sinceMs);
    await sleep(1_000);
  }
}

/** Runs `action` at a fixed interval until the run ends. */
async function every(ms, action) {
  for (let dueMs = performance.now(); dueMs < endMs; dueMs += ms) {
    await sleep(Math.max(0, dueMs - performance.now()));
    await action();
  }
}

const metadata = (name) => ({ name });
const machine = (i) => `machine-${i}`;
const leaseOf = (i) => ({
  holderIdentity: machine(i),
  leaseDurationSeconds: 40,
  renewTime: new Date().toISOString().replace('Z', '000Z'),
});

let nextMachine = 0;
async function renewLease() {
  const i = nextMachine++ % MACHINES;
  await ask('PATCH', `${LEASES}/${machine(i)}`, { spec: leaseOf(i) });
}

let nextMap = 0;
const mapName = (i) => `map-${String(i).padStart(8, '0')}`;
const createMap = () =>
  ask('POST', MAPS, { metadata: metadata(mapName(nextMap++)), data: { text: 'x'.repeat(1_000) } });

/** Creates a ConfigMap, updates the middle one and deletes the oldest. */
async function changeMaps() {
  await createMap();
  await ask('PATCH', `${MAPS}/${mapName(nextMap - OBJECTS / 2)}`, { data: { changed: String(nextMap) } });
  await ask('DELETE', `${MAPS}/${mapName(nextMap - OBJECTS - 1)}`);
}

/** Checks that a paginated list is a consistent snapshot: it has `OBJECTS` items, or one more. */
async function listMaps() {
  const sinceMs = performance.now();
  try {
    const { items, pages } = await api.list(MAPS, PAGE);
    requests += pages;
    const count = items.filter(({ metadata: { name } }) => name.startsWith('map-')).length;
    if (count !== OBJECTS && count !== OBJECTS + 1) fault(`a list has ${count} objects`);
  } catch (error) {
    failed(String(error), sinceMs);
  }
}

let nextEvent = 0;
const createEvent = () =>
  ask('POST', `${BUSY}/events`, {
    metadata: metadata(`event-${nextEvent++}`),
    involvedObject: { kind: 'ConfigMap', namespace: 'busy', name: mapName(nextMap) },
    reason: 'Changed',
    message: 'the object changed',
    type: 'Normal',
  });

let replicas = 2;
async function scale() {
  replicas = 6 - replicas;
  await ask('PATCH', `${DEPLOYMENTS}/web`, { spec: { replicas } });
}

/** The objects and their versions, as seen by a client that lists once and then watches. */
const seen = new Map();
let listed = 0;
async function watchMaps() {
  for (let from = null; ;) {
    try {
      if (from === null) {
        const { items, metadata: list } = await api.list(MAPS);
        listed++;
        seen.clear();
        for (const { metadata: map } of items) seen.set(map.name, map.resourceVersion);
        from = list.resourceVersion;
      }
      for await (const { type, object } of api.watch(MAPS, from)) {
        // The revision was compacted, so list again.
        if (type === 'ERROR') from = null;
        if (type === 'ERROR') break;
        const { name, resourceVersion } = object.metadata;
        const isLater = BigInt(resourceVersion) > BigInt(from) || type === 'BOOKMARK';
        if (!isLater) fault(`the watch reported ${resourceVersion} after ${from}`);
        from = resourceVersion;
        if (type === 'DELETED') seen.delete(name);
        else if (type !== 'BOOKMARK') seen.set(name, resourceVersion);
      }
    } catch {
      await sleep(500);
    }
  }
}

async function killLeader() {
  // Skip the first and the last minute, so that the effects can be observed.
  if (minutes() < 1 || performance.now() > endMs - MINUTE_MS) return;
  const leader = await kvraft.cluster.leader();
  console.log(`killing server ${leader}`);
  killedMs = performance.now();
  await kvraft.cluster.kill('SIGKILL', leader);
  await sleep(5_000);
  kvraft.cluster.start(leader);
}

/** Per server and incarnation: private memory without the bounded caches, by minute. `files` has the disk usage. */
const incarnations = kvraft.ports.map(() => []);
const files = kvraft.ports.map(() => []);
const lastPids = [];
let usedS = { kvraft: 0, kubernetes: 0 };

const KEPT = ['log_memory', 'store_unflushed', 'store_cache', 'change_log'];

/** The size in MiB of a server's bounded caches, which grow up to their limits. Null if the server is down. */
async function keptMib(port) {
  const metrics = await fetch(`http://127.0.0.1:${port}/metrics`).then(
    (response) => response.text(),
    () => null,
  );
  if (metrics === null) return null;
  const bytes = KEPT.map((name) => Number(new RegExp(`^kvraft_${name}_bytes (.*)$`, 'm').exec(metrics)?.[1]));
  return bytes.reduce((sum, each) => sum + each, 0) / 2 ** 20;
}

async function report() {
  const columns = [];
  let nowS = 0;
  for (const [id, port] of kvraft.ports.entries()) {
    const status = await kvraft.cluster.status(id);
    const kept = await keptMib(port);
    if (status === null || kept === null || !isAlive(status.pid)) {
      columns.push('down');
      continue;
    }
    if (lastPids[id] !== status.pid) incarnations[id].push([]);
    lastPids[id] = status.pid;
    const { ownMib, fileMib } = memoryUse(status.pid);
    const fileBytes = directoryBytes(`${kvraft.cluster.folder}/data/server-${id}`);
    incarnations[id].at(-1).push(ownMib - kept);
    files[id].push(fileBytes / 2 ** 20);
    nowS += cpuSeconds(status.pid);
    const [own, cached, mapped, disk] = [ownMib - kept, kept, fileMib, fileBytes / 2 ** 20].map(Math.round);
    columns.push(`${own} + ${cached} + ${mapped}, ${disk}${status.role === 'leader' ? ' *' : ''}`);
  }
  const kubernetesS = kubernetes.pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const percent = [nowS - usedS.kvraft, kubernetesS - usedS.kubernetes]
    .map((seconds) => ((100 * Math.max(0, seconds)) / (MINUTE_MS / 1_000)).toFixed(1))
    .join(' + ');
  usedS = { kvraft: nowS, kubernetes: kubernetesS };
  const work = `${requests} requests, slowest ${slowestMs.toFixed(0)} ms, ${retries} retried, ${percent} %`;
  console.log([minutes().toFixed(0).padStart(3), ...columns.map((text) => text.padEnd(22)), work].join('  '));
  requests = 0;
  slowestMs = 0;
  retries = 0;
}

/** The minimum of the second half divided by that of the first half, or null if the run was too short. */
function growth(byMinute) {
  const warm = byMinute.slice(WARM_MINUTES);
  if (warm.length < 2 * COLLECTED_MINUTES) return null;
  const half = Math.floor(warm.length / 2);
  return Math.min(...warm.slice(half)) / Math.min(...warm.slice(0, half));
}

function judge(what, byMinute) {
  const grown = growth(byMinute);
  if (grown === null) return;
  const text = `${what}: ${((grown - 1) * 100).toFixed(0)} % more in the second half of ${byMinute.length} minutes`;
  if (grown > GROWTH_MAX) fault(text);
  else console.log(text);
}

async function main() {
  await ask('POST', '/api/v1/namespaces', { metadata: metadata('busy') });
  await until('the namespace for node leases exists', async () => {
    const { status } = await api.ask('GET', '/api/v1/namespaces/kube-node-lease');
    return status === 200;
  });
  for (let i = 0; i < MACHINES; i++)
    await ask('POST', LEASES, { metadata: metadata(machine(i)), spec: leaseOf(i) });
  for (let i = 0; i < OBJECTS; i++) await createMap();
  const labels = { app: 'web' };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image: 'none' }] } };
  await ask('POST', DEPLOYMENTS, {
    metadata: metadata('web'),
    spec: { replicas, selector: { matchLabels: labels }, template },
  });
  console.log('MiB per server: memory + log and caches + mapped files, files on disk; * marks the leader');
  console.log('% of a core: all kvraft servers + Kubernetes');
  void watchMaps();
  await Promise.all([
    every(LEASE_MS / MACHINES, renewLease),
    every(CHANGE_MS, changeMaps),
    every(LIST_MS, listMaps),
    every(EVENT_MS, createEvent),
    every(SCALE_MS, scale),
    every(KILL_MS, killLeader),
    every(MINUTE_MS, report),
  ]);

  const now = new Map();
  for (const { metadata: map } of (await api.list(MAPS)).items) now.set(map.name, map.resourceVersion);
  const ours = [...now.keys()].filter((name) => name.startsWith('map-'));
  const expected = Array.from({ length: OBJECTS }, (_, i) => mapName(nextMap - OBJECTS + i));
  if (ours.join() !== expected.join()) fault('the objects are not the most recently created ones');
  const isSame = () =>
    seen.size === now.size && [...now].every(([name, version]) => seen.get(name) === version);
  await until('the watch has caught up', () => Promise.resolve(isSame())).catch((error) =>
    fault(String(error)),
  );
  const { items: events } = await api.list(`${BUSY}/events`);
  const ages = events.map((event) => Date.now() - Date.parse(event.metadata.creationTimestamp));
  if (Math.max(...ages) > EVENT_TTL_MS + EVENT_LATE_MS) fault('expired events still exist');
  console.log(`${events.length} events, ${listed} lists for the watch`);
  await kvraft.cluster.converged();
  for (const id of kvraft.cluster.ids) {
    for (const incarnation of incarnations[id]) judge(`memory of server ${id}`, incarnation);
    const most = Math.max(...files[id]);
    if (most > FILES_MIB_MAX) fault(`the files of server ${id} take ${most.toFixed(0)} MiB`);
  }
}

try {
  await main();
} catch (error) {
  fault(String(error));
}
await kubernetes[Symbol.asyncDispose]();
await kvraft[Symbol.asyncDispose]();
console.log(faults.length === 0 ? 'no failures and no growth' : `${faults.length} faults`);
process.exit(faults.length === 0 ? 0 : 1);
