import type { TransactionRequest, TransactionStep } from '#dist/api/transaction.js';
import { assert } from '#dist/base/assert.js';
import type { Prng } from '#dist/base/prng.js';
import { type AccessChange } from '#dist/api/access-change.js';
import { drawOp } from '#dist/verification/generators/op-draws.js';
import { table } from '#dist/api/operations.js';
import { RpcBench, type RpcTestClient } from '../support/server/protocols/rpc/connection.ts';
import { decodeAnswer, encodeHello, RPC_PREAMBLE } from '#dist/api/rpc/rpc-handshake.js';
import { rpcLimits } from '#dist/api/rpc/rpc-limits.js';
import { decodeReply } from '#dist/api/rpc/rpc-replies.js';
import { encodeRequest, type Op, type RpcRequest } from '#dist/api/rpc/rpc-requests.js';
import { mutate, pick, pickWeighted, chunks, repeat } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';
import type { RedisRequest } from '#dist/api/redis/request.js';

const serverBytesMax = 20_000;
/** The most memory that a connection may hold, far above what it can send before backpressure starts. */
const heldBytesMax = 200_000;
/** The largest size that a frame header can declare. The server counts it as held. */
const claimedBytesMax = rpcLimits.frameBytesMax;

const makeKey = (prng: Prng): string => pick(prng, ['a', 'ab', 'b', '\0', '\xff', 'k'.repeat(300)]);

const sentOps = table.filter(({ isPublic }) => isPublic);

const makeChange = (prng: Prng): AccessChange =>
  pick<AccessChange>(prng, [
    { action: 'set-user', user: 'a', roles: ['admin'] },
    { action: 'remove-user', user: 'a' },
    { action: 'set-role', role: 'r', grants: { read: ['a'], write: [], manage: [] } },
    { action: 'switch', on: prng.chance(0.5) },
  ]);

function makeTransaction(prng: Prng): TransactionRequest {
  const key = makeKey(prng);
  const put: TransactionStep = {
    step: 'put',
    key,
    value: Buffer.from('v'),
    lease: prng.below(3),
    withPrevious: prng.chance(0.5),
  };
  const range = { start: key, end: prng.chance(0.5) ? null : `${key}\0` };
  const remove = { step: 'delete', range, withPrevious: prng.chance(0.5) } as const;
  const condition = { range, by: 'changes', relation: 'greater', operand: prng.below(3) } as const;
  return { conditions: [condition], ifHeld: [remove], otherwise: [put] };
}

function makeRedis(prng: Prng): RedisRequest {
  const names = ['HSET', 'HGETALL', 'GET', 'BLPOP', 'CLIENT'];
  const commands = repeat(prng.below(3), () => [
    pick(prng, names),
    ...repeat(prng.below(4), () => makeKey(prng)),
  ]);
  return { database: 0, resp: 2, commands, watched: [] };
}

const makeOp = (prng: Prng): Op =>
  drawOp(prng, pick(prng, sentOps), {
    key: () => makeKey(prng),
    value: () => Buffer.alloc(prng.below(100), 'v'),
    change: () => makeChange(prng),
    clientName: () => 'worker',
    transaction: () => makeTransaction(prng),
    redis: () => makeRedis(prng),
    flags: () => prng.uint32(),
    ttl: () => prng.below(50),
    duration: () => 1 + prng.below(50),
    version: () => prng.below(4),
    lease: () => prng.below(3),
    number: () => BigInt(prng.below(4)),
  });

function makeBatch(prng: Prng): RpcRequest {
  const number = prng.below(20);
  const ops = repeat(prng.below(4), () => makeOp(prng));
  const fence = prng.chance(0.1) ? { lock: 'a', token: prng.below(5) } : null;
  const session = prng.below(4);
  return {
    type: 'batch',
    session,
    number,
    lowest: prng.below(number + 2),
    atomic: prng.chance(0.3),
    ops,
    fence,
  };
}

function makeRequest(prng: Prng): RpcRequest {
  const stale = prng.chance(0.3);
  const entriesMax = prng.below(3);
  return pickWeighted<RpcRequest>(prng, [
    [1, { type: 'register' }],
    [1, { type: 'keep-alive', session: prng.below(4) }],
    [1, { type: 'end-session', session: prng.below(4) }],
    [8, makeBatch(prng)],
    [4, { type: 'get', stale, keys: repeat(prng.below(4), () => makeKey(prng)) }],
    [
      3,
      {
        type: 'range',
        stale,
        start: '',
        end: pick(prng, [null, 'b']),
        reverse: prng.chance(0.5),
        entriesMax,
        keysOnly: prng.chance(0.3),
      },
    ],
    [3, { type: 'range-next', range: prng.below(30), entriesMax }],
    [1, { type: 'range-close', range: prng.below(30) }],
    [3, { type: 'watch', prefix: pick(prng, ['', 'a']), from: prng.below(5) }],
    [1, { type: 'redis', request: makeRedis(prng) }],
    [1, { type: 'status' }],
    [1, { type: 'ping' }],
    [2, { type: 'cancel' }],
  ]);
}

/** Performs a random event between two chunks of the input. */
function happen(prng: Prng, bench: RpcBench, client: RpcTestClient): void {
  pickWeighted(prng, [
    [3, () => bench.replicator.apply()],
    [3, () => bench.replicator.confirm()],
    [3, () => bench.clock.advance(prng.below(3))],
    [1, () => (client.stream.stalled = true)],
    [1, () => bench.replicator.rise()],
    [2, () => client.drain()],
    [4, () => undefined],
  ])();
}

function settle(bench: RpcBench, client: RpcTestClient): void {
  client.stream.stalled = false;
  for (let round = 0; round < 5; round++) {
    client.drain();
    bench.answer();
  }
}

/** Runs a valid conversation and checks that each request gets exactly one reply, whatever the timing. */
function playByTheRules(prng: Prng): void {
  const bench = new RpcBench(serverBytesMax);
  const client = bench.client();
  const requests = repeat(1 + prng.below(20), () => makeRequest(prng));
  const input = Buffer.concat([
    RPC_PREAMBLE,
    encodeHello({ version: 1, features: 0, clusterId: '' }),
    ...requests.map((request, i) => encodeRequest(i + 1, request)),
  ]);
  play(prng, bench, client, input, heldBytesMax);
  client.stop();
  settle(bench, client);
  assert(decodeAnswer(client.take()).kind === 'welcome', 'the server must accept the handshake');
  const answered = client.stream.payloads.map((payload) => decodeReply(payload).id).sort((a, b) => a - b);
  const expected = requests.flatMap(({ type }, i) => (type === 'cancel' ? [] : [i + 1]));
  assert(
    answered.join() === expected.join(),
    `sent requests ${expected.join()}, got replies ${answered.join()}`,
  );
  assert(client.stream.ended, 'a stopping server must close the connection once all requests are answered');
  leave(bench, client);
}

/** Sends arbitrary bytes and checks that the server neither throws nor retains memory. */
function playGarbage(prng: Prng): void {
  const bench = new RpcBench(serverBytesMax);
  const client = bench.client();
  const said = [RPC_PREAMBLE, encodeHello({ version: prng.below(3), features: 0, clusterId: '' })];
  for (let count = prng.below(8); count > 0; count--)
    said.push(encodeRequest(prng.below(4), makeRequest(prng)));
  const meaningful = ['\x94', '\xc4', '\xc0', '\xdd\xff\xff\xff\xff', '\xff\xff\xff\xff', '\xd4\0\0', '\xcf'];
  const input = mutate(prng, Buffer.concat(said).toString('latin1'), meaningful);
  play(prng, bench, client, Buffer.from(input, 'latin1'), heldBytesMax + claimedBytesMax);
  settle(bench, client);
  leave(bench, client);
}

function play(prng: Prng, bench: RpcBench, client: RpcTestClient, input: Buffer, bytesMax: number): void {
  for (const chunk of chunks(prng, input)) {
    client.send(chunk);
    assert(bench.admission.inFlightBytes < bytesMax, `${bench.admission.inFlightBytes} bytes are held`);
    happen(prng, bench, client);
  }
}

function leave(bench: RpcBench, client: RpcTestClient): void {
  client.vanish();
  bench.answer();
  assert(bench.admission.inFlightBytes === 0, `${bench.admission.inFlightBytes} bytes were leaked`);
}

export const rpcProtocol: FuzzProtocol = {
  name: 'rpc',
  about:
    'RPC: each request gets one reply, and invalid bytes leak no memory and affect only their connection',
  run: (prng) => (prng.chance(0.5) ? playByTheRules(prng) : playGarbage(prng)),
};
