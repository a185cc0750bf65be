import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FrameDecoder } from '#dist/common/frame.js';
import { limits } from '#dist/common/limits.js';
import { encodeHello, RPC_PREAMBLE, RPC_VERSION } from '#dist/api/rpc/rpc-handshake.js';
import { rpcLimits } from '#dist/api/rpc/rpc-limits.js';
import { decodeReply } from '#dist/api/rpc/rpc-replies.js';
import { encodeRequest } from '#dist/api/rpc/rpc-requests.js';
import { kvraft } from '../../support/command.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';
import { RawSocket } from '../../support/raw-socket.ts';

useProductionTimeouts();

/** All requests at once can keep a slow leader busy for longer than the election timeout. */
const AT_ONCE = 1_000;

/** Requests more sessions than the limit allows, and disconnects without ending them. */
async function takeAllSessions(port: number): Promise<{ given: number; refused: number }> {
  const wanted = limits.sessionsMax + 2_000;
  using raw = await RawSocket.connect(port);
  const hello = encodeHello({ version: RPC_VERSION, features: 0, clusterId: '' });
  const decoder = new FrameDecoder(rpcLimits.frameBytesMax);
  const payloads: Buffer[] = [];
  raw.socket.on('data', (chunk: Buffer) => {
    decoder.push(chunk);
    for (let payload = decoder.next(); payload !== null; payload = decoder.next()) payloads.push(payload);
  });
  await raw.send(Buffer.concat([RPC_PREAMBLE, hello]));
  for (let sent = 0; sent < wanted; sent += AT_ONCE) {
    const ids = Array.from({ length: AT_ONCE }, (_, at) => sent + at + 1);
    await raw.send(Buffer.concat(ids.map((id) => encodeRequest(id, { type: 'register' }))));
    await until('the requests are answered', async () => payloads.length > sent + AT_ONCE);
  }
  const [, ...replies] = payloads;
  const refused = replies.filter((reply) => decodeReply(reply).error?.code === 'OVERLOADED').length;
  return { given: wanted - refused, refused };
}

test('abandoned sessions block neither a restarting server nor other clients', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  const leader = await cluster.leader();
  const before = await until('the server responds', () => cluster.status(leader));
  const { given, refused } = await takeAllSessions(cluster.address(leader).ClientPort);
  const { term } = await until('the server responds', () => cluster.status(leader));
  // During an election, a request can fail for another reason, or be applied twice.
  if (term === before.term) assert.deepEqual([given, refused], [limits.sessionsMax, 2_000]);
  else await takeAllSessions(cluster.address(leader).ClientPort);
  assert.equal((await cluster.converged()).sessions, limits.sessionsMax);
  const other = cluster.ids.find((id) => id !== leader) ?? 0;
  await cluster.kill('SIGKILL', other);
  cluster.start(other);
  await cluster.up();
  const client = await cluster.client(other);
  assert.match(await client.set('k', 'of a text client'), /^OK/);
  const servers = `127.0.0.1:${cluster.address(other).ClientPort}`;
  const put = await kvraft('put', 'k', 'of a typed client', '--servers', servers, '--timeout', '25s');
  assert.equal(put.code, 0, put.stderr);
  await cluster.converged();
});
