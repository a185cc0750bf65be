/** The handshake and the administrative requests of the LogPort, from their table. */
import { FRAME_HEADER_BYTES } from '#dist/common/frame.js';
import { unpack } from '#dist/common/msgpack.js';
import type { Prng } from '#dist/base/prng.js';
import { encodeHello } from '#dist/replication/net/handshake.js';
import { adminRequests } from '#dist/server/admin/requests.js';
import { pick } from '../choices.ts';
import { HOST, type FuzzedServer } from './fuzzed-server.ts';
import { valueOf } from './http-targets.ts';
import { frameOf } from './rpc-targets.ts';
import { WAIT_MS, type Result, type Target } from './target.ts';
import { perhapsTruncated, smallNumber, toMsgpack, variantOf } from './values.ts';

const hello = encodeHello({ kind: 'admin' });

/** The schema of this field is empty, because its shape depends on `kind`. */
const changeOf = (prng: Prng, server: FuzzedServer): object => ({
  kind: pick(prng, ['add', 'move', 'remove', 'forget', 'transfer']),
  server: smallNumber(prng),
  place: { host: HOST, logPort: server.ownedPort(0), clients: [`kvraft:${server.ownedPort(1)}`] },
  copy: prng.chance(0.5),
});

async function send(server: FuzzedServer, request: Buffer): Promise<Result> {
  const response = (
    await server.exchange('logPort', request, { isComplete: () => false, waitMs: 3 * WAIT_MS })
  ).toString('latin1');
  return { request, response, isInternalError: response.includes('INTERNAL') };
}

const frameFor = (prng: Prng, tree: unknown): Buffer =>
  frameOf(perhapsTruncated(prng, toMsgpack(variantOf(prng, tree))));

export const logPortTargets: readonly Target[] = [
  {
    name: 'logport hello',
    send: (prng, server) => send(server, frameFor(prng, unpack(hello.subarray(FRAME_HEADER_BYTES)))),
  },
  // Include the requests that only client ports accept: the peer port must reject them as unknown.
  ...Object.entries(adminRequests).map(([ask, { shape }]): Target => ({
    name: `logport ${ask}`,
    send(prng, server) {
      const fields = valueOf(prng, shape.schema, server) as object;
      const request = { ask, ...fields, ...('change' in fields && { change: changeOf(prng, server) }) };
      return send(server, Buffer.concat([hello, frameFor(prng, request)]));
    },
  })),
];
