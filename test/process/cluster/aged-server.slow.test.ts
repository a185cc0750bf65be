/**
 * Ages a server with default settings in a control group, and then sends it every request from up to a thousand clients. The test fails if
 * the server is killed, if a request gets neither its reply nor a clear refusal, or if the memory that no account explains grows with the
 * data, the history, the log or the clients. `KVRAFT_TEST_MEMORY` sets the limits in MiB, and `KVRAFT_TEST_BUILD` another build.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import type { Op } from '#dist/api/ops.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { adminRequests } from '#dist/server/admin/requests.js';
import { FIXED_BYTES } from '#dist/server/host/memory-budget.js';
import { pick, repeat } from '../../fuzz/choices.ts';
import { argsOf, fixtures } from '../../fuzz/redis-differential/size/cases.ts';
import type { FuzzedServer } from '../../fuzz/server/fuzzed-server.ts';
import { valueOf } from '../../fuzz/server/http-targets.ts';
import { byTier } from '../../support/full.ts';
import { LoadedServer, type Request } from '../../support/loaded-server.ts';
import { limitsMib, MIB, withoutMemoryGroups as skip } from '../../support/memory-groups.ts';
import { entry, type Protocol, type Reply } from '../../support/policy/entry.ts';
import type { HttpConnection } from '../../support/policy/http.ts';
import { httpRedis, rpcRedis } from '../../support/policy/redis-blocks.ts';
import { redisKeys } from '../../support/policy/redis.ts';
import { setOp, type RpcConnection } from '../../support/policy/rpc.ts';
import { protocols } from '../../support/policy/server.ts';
import { until } from '../../support/processes.ts';
import type { RawRedis } from '../../support/server/protocols/redis/redis.ts';

/** The keys that are created and deleted. Below the soak, long keys stand in for many short ones. */
const CHURNS = byTier(
  [{ keys: 40_000, keyBytes: 1_500 }],
  [{ keys: 80_000, keyBytes: 1_500 }],
  [2_400_000, 24_000_000].map((keys) => ({ keys, keyBytes: 40 })),
);
const LIVE_KEYS = byTier(5_000, 10_000, 50_000);
const SESSIONS = byTier(1_000, 3_000, 6_000);
/** The clients that send the same kind of large request at once. */
const FLOOD_CLIENTS = byTier(50, 100, 1_000);
const MIX_CLIENTS = byTier(
  [1, 30, 1_000],
  [1, 10, 100, 1_000],
  [1, 3, 10, 30, 100, 300, 1_000, 1_000, 1_000],
);
const VALUE_BYTES = MIB - 100;
/** Garbage, and the spare buffers without an account. */
const GROWTH_MIB_MAX = 24;
/** The code that V8 compiles for all kinds of requests. */
const CODE_MIB = 16;

/** A server that answers more often than this does not count as idle. */
const IDLE_MS = 1_000;

const MEMBERS =
  'changes the members; the tables of the client ports have the requests that a single server can take';
const REOPENS = 'takes the server out of service';
/** By the name of a request in its table. */
const LEFT_OUT: Readonly<Record<string, string>> = {
  ...{ 'change-members': MEMBERS, 'cluster-change': MEMBERS, remove: MEMBERS, join: MEMBERS },
  ...{ recover: REOPENS, rebuild: REOPENS, 'skip-entry': REOPENS },
};

const everyRequest: readonly Request[] = protocols.flatMap((protocol) =>
  Object.entries(protocol.entries).flatMap(([name, entry]) =>
    name in LEFT_OUT ? [] : { name: `${protocol.name}: ${name}`, protocol, entry, valueBytes: 20 },
  ),
);
const has = (trait: Request['entry']['traits'][number]) => (request: Request) =>
  request.entry.traits.includes(trait);
const together = everyRequest.filter((request) => !has('alone')(request));
const large = (request: Request): Request => ({ ...request, valueBytes: VALUE_BYTES });

type Commands = readonly (readonly string[])[];

/** Redis commands through each protocol that takes them. */
function blocksOf(name: string, commands: Commands): Request[] {
  const request = <Connection extends Disposable>(
    protocol: Protocol<Connection>,
    send: (connection: Connection) => Promise<Reply>,
  ) =>
    ({
      name: `${protocol.name}: ${name}`,
      protocol,
      entry: entry('write', [], send),
      valueBytes: 0,
    }) as unknown as Request;
  const sent = commands.length > 1 ? [['MULTI'], ...commands, ['EXEC']] : commands;
  return [
    request(redisKeys, async (redis: RawRedis) => {
      redis.send(...sent);
      let text = '';
      for (const _ of sent) text = await redis.next();
      return { verdict: 'ok', text };
    }),
    request(rpcRedis, (rpc: RpcConnection) =>
      rpc.batch([{ op: 'redis', request: { database: 0, resp: 2, commands, watched: [] } }]),
    ),
    request(httpRedis, (http: HttpConnection) => http.send('POST', '/v1/redis', { commands })),
  ];
}

const pages = repeat(150, (at) => [`page:${at}`, 'v'.repeat(20_000)]);
const manyValues = [
  ...blocksOf('MSET', [['MSET', ...pages.flat()]]),
  ...blocksOf(
    'a block',
    pages.map((page) => ['SET', ...page]),
  ),
];
const manyArguments = Object.values(fixtures)
  .flatMap(({ linear }) => linear.filter((line) => line.includes('$many')))
  .flatMap((line) => blocksOf(line, [argsOf(line, 50_000)]));

/** Creates and deletes keys, and leaves live keys, sessions and leases behind. */
async function age({ root }: LoadedServer, keys: number, keyBytes: number): Promise<void> {
  const batch = Math.min(4_000, Math.floor(MIB / keyBytes));
  for (let from = 0; from < keys; from += batch) {
    const names = repeat(batch, (at) => `churn/${from + at}/`.padEnd(keyBytes, 'k'));
    await root.apply(names.map((key) => setOp(key, 'v')));
    await root.apply(names.map((key): Op => ({ op: 'delete', key, version: 0 })));
  }
  await root.apply(repeat(LIVE_KEYS, (at) => setOp(`redis/0/live/${at}`, 'v'.repeat(100))));
  await root.apply(repeat(SESSIONS, (): Op => ({ op: 'lease-grant', ttlMs: 36_000_000 })));
  await Promise.all(repeat(SESSIONS, () => root.send({ type: 'register' })));
}

async function sendEach(server: LoadedServer, requests: readonly Request[], clients: number): Promise<void> {
  for (let at = 0; at < requests.length; at += clients) await server.send(requests.slice(at, at + clients));
}

/** A key that is older than all others makes the server search its whole history. */
async function readHistory({ root }: LoadedServer): Promise<void> {
  const { verdict, text } = await root.send({ type: 'history', key: 'oldest', before: 0, changesMax: 100 });
  assert.equal(verdict, 'ok', text);
}

async function askPeerPort(server: LoadedServer, prng: Prng): Promise<void> {
  const noAddresses = { ownedPort: () => assert.fail('a request with an address must be left out') };
  for (const [ask, { shape, needs }] of Object.entries(adminRequests)) {
    if (ask in LEFT_OUT) continue;
    const fields = valueOf(prng, shape.schema, noAddresses as unknown as FuzzedServer) as object;
    const reply =
      needs === 'secret'
        ? await server.askPeerPort({ ask, ...fields })
        : await server.root.send({ type: 'admin', name: ask, json: JSON.stringify(fields) });
    assert.notEqual(reply, undefined, ask);
  }
}

/** Most clients send or ask for a value of any size, or many arguments. The others send any request. */
function mixOf(prng: Prng, clients: number): Request[] {
  const [writes, reads] = [together.filter(has('stores')), together.filter(has('shows-value'))];
  return repeat(clients, () => {
    if (prng.chance(byTier(0.03, 0.06, 0.2)))
      return pick(prng, prng.chance(0.2) ? manyValues : manyArguments);
    const request = pick(prng, pick(prng, [writes, reads, together]));
    return { ...request, valueBytes: Math.ceil(VALUE_BYTES * prng.float() ** byTier(16, 8, 3)) };
  });
}

async function flood(server: LoadedServer): Promise<void> {
  const firstOf = (trait: 'stores' | 'shows-value'): Request[] =>
    protocols.flatMap(
      (protocol) => together.filter(has(trait)).find((each) => each.protocol === protocol) ?? [],
    );
  for (const request of [...manyValues.slice(0, byTier(1, 2, 6)), ...firstOf('stores').map(large)])
    await server.step(`a flood of ${request.name}`, () => server.send(repeat(FLOOD_CLIENTS, () => request)));
  const reads = firstOf('shows-value').map(large);
  await server.step('a flood of reads', () =>
    server.send(repeat(2 * FLOOD_CLIENTS, (at) => reads[at % reads.length]!)),
  );
  await server.step('a flood of arguments', () =>
    server.send(repeat(FLOOD_CLIENTS, (at) => manyArguments[at % manyArguments.length]!)),
  );
  // As JSON, these just fit into the largest body of the smallest server.
  const tiny = blocksOf('millions of arguments', [
    ['SREM', 'missing'].concat(repeat(4_000_000, (at) => String(at % 100))),
  ]);
  for (const request of tiny) await server.step(request.name, () => server.send([request]));
}

for (const mib of limitsMib(byTier([256], [256], [256, 512])))
  for (const { keys, keyBytes } of CHURNS)
    test(
      `${mib} MiB, after ${keys} keys: every request is answered or refused, and the accounts explain the memory`,
      { skip },
      async (t) => {
        const server = await LoadedServer.start(t, mib);
        const prng = createPrng(mib + keys);
        await server.root.apply([setOp('oldest', '1'), setOp('oldest', '2')]);
        // The sandbox of scripts is loaded on first use.
        const runScript = (): Promise<string> =>
          server.send(blocksOf('EVAL', [['EVAL', 'return 1', '0']]).slice(0, 1));
        await runScript();
        const fresh = await server.unaccounted();
        /** Waits for the idle server to collect its garbage. */
        const assertAccounted = (
          when: string,
          growthMibMax = GROWTH_MIB_MAX,
          processMibMax = Infinity,
        ): Promise<void> =>
          server.step(`the accounts ${when}`, async () => {
            let last = fresh;
            await runScript();
            const isExplained = async (): Promise<boolean> => {
              await delay(IDLE_MS);
              last = await server.unaccounted();
              return last.objectsMib <= fresh.objectsMib + growthMibMax && last.processMib <= processMibMax;
            };
            const growth = (): string => `from ${JSON.stringify(fresh)} to ${JSON.stringify(last)}`;
            await until('the garbage is collected', isExplained, 90_000).catch(() =>
              assert.fail(`the unaccounted memory has grown ${growth()}`),
            );
            return growth();
          });

        await server.step('aging', () => age(server, keys, keyBytes));
        await server.step('the history of a key', () => readHistory(server));
        await assertAccounted('of an old server');
        await server.step('a restart', () => server.restart());
        await server.step('every request', () => sendEach(server, together, 40));
        await flood(server);
        for (const clients of MIX_CLIENTS)
          await server.step(`a mix of ${clients} clients`, () => server.send(mixOf(prng, clients)));

        await assertAccounted('after the load', GROWTH_MIB_MAX + CODE_MIB);

        await server.step('a restart with a full log and history', () => server.restart());
        await server.step('the history of a key', () => readHistory(server));
        const connections = await server.connect(repeat(1_000, (at) => protocols[at % protocols.length]!));
        await assertAccounted('with 1,000 connections', GROWTH_MIB_MAX, FIXED_BYTES / MIB).finally(() =>
          connections.forEach((each) => each[Symbol.dispose]()),
        );

        const sendAlone = async (discards: boolean): Promise<void> => {
          for (const request of everyRequest.filter(has('alone')))
            if (/flush|compact/i.test(request.name) === discards) {
              await server.step(request.name, () =>
                server.send([request]).finally(() => server.enableAuthentication()),
              );
            }
        };
        await sendAlone(false);
        await server.step('administrative requests', () => askPeerPort(server, prng));
        // These discard the data or the history.
        await sendAlone(true);
      },
    );
