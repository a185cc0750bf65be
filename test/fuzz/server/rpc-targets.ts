/** The requests of the RPC protocol, from its table of codecs, and the operations of a batch, from the table of operations. */
import { Fields } from '#dist/common/fields.js';
import { FRAME_HEADER_BYTES, FrameDecoder, sealFrame } from '#dist/common/frame.js';
import { unpack } from '#dist/common/msgpack.js';
import type { Prng } from '#dist/base/prng.js';
import { decoded } from '#dist/common/errors.js';
import { table, type AnyRow, type NamedField } from '#dist/api/operations.js';
import { allClientFeatures, encodeHello, RPC_PREAMBLE, RPC_VERSION } from '#dist/api/rpc/rpc-handshake.js';
import { rpcLimits } from '#dist/api/rpc/rpc-limits.js';
import { codecs, encodeRequest, type RpcRequestType } from '#dist/api/rpc/rpc-requests.js';
import { pick, repeat } from '../choices.ts';
import type { ExchangeOptions, FuzzedServer } from './fuzzed-server.ts';
import { leftOpen, tokenFor, type Result, type Target } from './target.ts';
import { Embedded, mutated, perhapsTruncated, smallNumber, toMsgpack, variantOf, word } from './values.ts';

/** The id of the request under test. Ids 1 and 2 open a backup and a range for it to refer to. */
const ID = 3;
const LOGIN_ID = 4;

const bytes = (prng: Prng): Buffer => Buffer.from(word(prng));

export function frameOf(payload: Buffer): Buffer {
  const frame = Buffer.concat([Buffer.alloc(FRAME_HEADER_BYTES), payload]);
  sealFrame(frame);
  return frame;
}

/** Makes up each field that a decoder asks for, and records it. The decoder thus serves as the schema of its request. */
class InventedFields extends Fields {
  readonly values: unknown[] = [];
  readonly #prng: Prng;

  constructor(prng: Prng) {
    super([], 'request');
    this.#prng = prng;
  }

  override get hasMore(): boolean {
    return this.#prng.chance(0.5);
  }

  override uint(): number {
    return this.#record(smallNumber(this.#prng));
  }

  override bool(): boolean {
    return this.#record(this.#prng.chance(0.5));
  }

  override bytes(): Uint8Array {
    return this.#record(bytes(this.#prng));
  }

  override text(): string {
    return this.#record(word(this.#prng));
  }

  override hex(length: number): string {
    return this.#record('a'.repeat(length));
  }

  override optional<T>(read: () => T): T | null {
    return this.hasMore ? read() : this.#record(null);
  }

  /** A decoder does not say what it expects in a list: keys, a fence, or operations. */
  override list(): readonly unknown[] {
    const key = bytes(this.#prng);
    return this.#record(pick<unknown[]>(this.#prng, [[key], [key, 1], []]));
  }

  #record<T>(value: T): T {
    this.values.push(value);
    return value;
  }
}

function fieldsOf(prng: Prng, type: RpcRequestType): unknown[] {
  for (let attempt = 0; attempt < 100; attempt++) {
    const fields = new InventedFields(prng);
    if (!(decoded(() => codecs[type].decode(fields)) instanceof Error)) return fields.values;
  }
  throw new Error(`cannot generate the fields of an RPC request of type ${type}`);
}

/** In the format of `transaction-codec.ts`. */
function transactionOf(prng: Prng): unknown[] {
  const range = (): unknown[] => [bytes(prng), prng.chance(0.5) ? null : bytes(prng)];
  const step = (): unknown[] =>
    pick<unknown[]>(prng, [
      [1, ...range(), smallNumber(prng), prng.below(3), prng.chance(0.5), prng.below(3), 0, 0, 0, 0],
      [2, bytes(prng), bytes(prng), 0, prng.chance(0.5)],
      [3, ...range(), prng.chance(0.5)],
    ]);
  let transaction = [
    repeat(prng.below(2), () => [...range(), prng.below(3), prng.below(4), 1]),
    repeat(2, step),
    [step()],
  ] as unknown[];
  for (let level = pick(prng, [0, 0, 0, 1, 49, 50, 300]); level > 0; level--)
    transaction = [[], [[4, ...transaction]], []];
  return transaction;
}

function accessChangeOf(prng: Prng): object {
  const name = word(prng);
  const ranges = [{ start: name, end: null, right: 'both' }];
  return pick<object>(prng, [
    { action: 'set-user', user: name, roles: [word(prng)], password: null },
    { action: 'set-role', role: name, grants: { read: [name], write: [], manage: [], ranges } },
    { action: 'add-token', user: name, token: '0123456789', hash: Buffer.alloc(32), ttlMs: 1_000 },
    { action: 'set-quota', prefix: name, keys: 1_000, bytes: 1e9, requests: 1e6 },
    { action: 'set-alarm', type: pick(prng, ['NOSPACE', 'CORRUPT']), member: 1, on: prng.chance(0.2) },
    {
      action: pick(prng, ['remove-user', 'remove-role', 'remove-quota']),
      user: name,
      role: name,
      prefix: name,
    },
  ]);
}

function operationOf(prng: Prng, { code, hasKey, fields }: AnyRow): unknown[] {
  const valueOf = (field: NamedField): unknown => {
    if (field.kind === 'transaction') return new Embedded('msgpack', transactionOf(prng));
    if (field.kind === 'change') return new Embedded('json', accessChangeOf(prng));
    const candidates = [bytes(prng), smallNumber(prng), 0, 1, 1n, prng.chance(0.5), null];
    return pick(
      prng,
      candidates.filter((candidate) => field.decode(candidate) !== undefined),
    );
  };
  return [code, hasKey ? bytes(prng) : null, ...fields.map(valueOf)];
}

/** The fields of the reply with this id, once it has arrived. */
function replyReader(id: number): (chunk: Buffer) => unknown[] | undefined {
  const decoder = new FrameDecoder(rpcLimits.frameBytesMax);
  return (chunk) => {
    decoder.push(chunk);
    for (let payload = decoder.next(); payload !== null; payload = decoder.next()) {
      const [, replyId, ...fields] = unpack(payload) as unknown[];
      if (replyId === id) return fields;
    }
    return undefined;
  };
}

/** Logs in first, unless the token is null. */
async function send(
  server: FuzzedServer,
  token: string | null,
  parts: readonly Buffer[],
  options: ExchangeOptions = {},
): Promise<Result> {
  const request = Buffer.concat(parts);
  const hello = encodeHello({ version: RPC_VERSION, features: allClientFeatures, clusterId: '' });
  const readLogin = replyReader(LOGIN_ID);
  const handshake = token !== null && {
    bytes: Buffer.concat([RPC_PREAMBLE, hello, encodeRequest(LOGIN_ID, { type: 'login', token })]),
    isAnswered: (chunk: Buffer) => readLogin(chunk) !== undefined,
  };
  const response = (
    await server.exchange('clientPort', request, { ...options, ...(handshake && { handshake }) })
  ).toString('latin1');
  return { request, response, isInternalError: response.includes('INTERNAL') };
}

const requestTarget = (type: RpcRequestType): Target => ({
  name: `rpc ${type}`,
  send(prng, server) {
    const fields = fieldsOf(prng, type).map((field, _, { length }) =>
      prng.chance(0.7 / length) ? mutated(prng, field) : field,
    );
    const request = [codecs[type].code, ID, ...fields];
    const payload = toMsgpack(prng.chance(0.2) ? mutated(prng, request) : request);
    const frame = perhapsTruncated(prng, frameOf(perhapsTruncated(prng, payload)));
    const range = { stale: false, start: '', end: null, reverse: false, entriesMax: 1, keysOnly: false };
    const opening = [
      ...(type.startsWith('backup-') ? [encodeRequest(1, { type: 'backup', stale: true })] : []),
      ...(type.startsWith('range-') ? [encodeRequest(2, { type: 'range', ...range })] : []),
    ];
    // A client may wrongly reuse a request id, and the server must survive that.
    const frames = repeat(prng.chance(0.1) ? 5 : 1, () => frame);
    // The server cancels waiting requests when the client half-closes.
    const waits = /watch|turn|backup|range/.test(type);
    return send(
      server,
      tokenFor(prng, server),
      [...opening, ...frames],
      waits && prng.chance(0.7) ? leftOpen : {},
    );
  },
});

const operationTarget = (row: AnyRow): Target => ({
  name: `rpc batch ${row.name}`,
  async send(prng, server) {
    const batches = repeat(3, () => {
      const operations = prng.chance(0.9)
        ? [variantOf(prng, operationOf(prng, row))]
        : variantOf(prng, [operationOf(prng, row)]);
      return [row.hasKey && prng.chance(0.5), operations, null];
    });
    const registered = await send(server, server.token, [encodeRequest(ID, { type: 'register' })]);
    const [session] = replyReader(ID)(Buffer.from(registered.response, 'latin1')) ?? [];
    const frames = batches.map((fields, i) =>
      frameOf(toMsgpack([codecs.batch.code, 10 + i, session, i + 1, 1, ...fields])),
    );
    return send(server, server.token, frames);
  },
});

const helloTarget: Target = {
  name: 'rpc hello',
  send: (prng, server) =>
    send(server, null, [RPC_PREAMBLE, frameOf(toMsgpack(variantOf(prng, [1, RPC_VERSION, 0, ''])))]),
};

export const rpcTargets: readonly Target[] = [
  helloTarget,
  ...(Object.keys(codecs) as RpcRequestType[]).map(requestTarget),
  ...table.map(operationTarget),
];
