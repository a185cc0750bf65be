/** The methods of the etcd API over gRPC and JSON, from the table of services and the definitions of their messages. */
import type { Prng } from '#dist/base/prng.js';
import { encodeFields } from '#dist/server/protocols/etcd/wire/hpack.js';
import {
  FRAME_BYTES_MAX,
  frameFlag,
  FrameReader,
  frameType,
  FrameWriter,
  PREFACE,
  setting,
  uint32,
} from '#dist/server/protocols/etcd/wire/http2-frames.js';
import {
  isEnum,
  messageIn,
  type Message,
  type MessageField,
} from '#dist/server/protocols/etcd/wire/message.js';
import { services, type Method } from '#dist/server/protocols/etcd/wire/services.js';
import { pick, repeat } from '../choices.ts';
import { HOST, type FuzzedServer } from './fuzzed-server.ts';
import { httpRequest } from './http-targets.ts';
import { leftOpen, tokenFor, WAIT_MS, type Target } from './target.ts';
import {
  hasAddress,
  isAddressField,
  Nested,
  perhapsTruncated,
  Repeated,
  smallNumber,
  timesOver,
  toJson,
  variantOf,
  word,
} from './values.ts';

const WINDOW_BYTES = 2 ** 30;

function treeOf(prng: Prng, { fields }: Message, server: FuzzedServer, depth = 0): Record<string, unknown> {
  const valueOf = (field: MessageField): unknown => {
    const { name, kind } = field;
    const inner = messageIn(field);
    if (inner !== null) return treeOf(prng, inner, server, depth + 1);
    if (isAddressField(name)) return `http://${HOST}:${server.ownedPort(prng.below(6))}`;
    if (isEnum(kind)) return prng.below(kind.names.length);
    if (kind === 'bytes') return Buffer.from(word(prng));
    if (kind === 'string') return word(prng);
    return kind === 'bool' ? prng.chance(0.5) : smallNumber(prng);
  };
  const isPresent = (field: MessageField): boolean =>
    isAddressField(field.name) || prng.chance(depth > 4 ? 0 : field.number === 1 ? 0.85 : 0.35);
  return Object.fromEntries(
    fields
      .filter(isPresent)
      .map((field) => [field.name, field.isRepeated ? [valueOf(field)] : valueOf(field)]),
  );
}

/** Sometimes wraps a message that can contain itself, such as a transaction, in many levels of itself. */
function perhapsRecursive(prng: Prng, message: Message, tree: unknown): unknown {
  for (const outer of message.fields) {
    const inner = messageIn(outer)?.fields.find((field) => messageIn(field) === message);
    if (inner === undefined || prng.chance(0.7)) continue;
    const depth = pick(prng, [3, 48, 49, 50, 64, 90, 400]);
    const width = depth === 3 ? pick(prng, [20, 40]) : 1;
    let wrapped = tree;
    for (let level = 0; level < depth; level++)
      wrapped = { [outer.name]: new Repeated(width, { [inner.name]: wrapped }) };
    return wrapped;
  }
  return tree;
}

const requestTree = (prng: Prng, { request }: Method, server: FuzzedServer): unknown =>
  perhapsRecursive(prng, request, variantOf(prng, treeOf(prng, request, server)));

/** How often a request is sent in one call. For a unary method, more than once is an error. */
const copiesOf = (prng: Prng, { streams }: Method, bytes: number): number =>
  prng.chance(streams ? 0.7 : 0.95) ? 1 : Math.ceil(pick(prng, [100, 2_000, 100_000]) / (bytes + 1));

function varint(value: bigint): Buffer {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, value);
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Buffer.of(...bytes, Number(rest));
}

/** Encodes by the type of each value, not of its field, so that wrong types reach the server. */
function toProtobuf(message: Message | null, value: unknown): Buffer {
  // Starts of groups, which a decoder that supports them skips recursively.
  if (value instanceof Nested) return Buffer.alloc(value.depth, 0x7b);
  if (typeof value === 'string' || value instanceof Uint8Array) return Buffer.from(value);
  const tree = Object(value) as Readonly<Record<string, unknown>>;
  return Buffer.concat((message?.fields ?? []).map((field) => fieldBytes(field, tree[field.name])));
}

function fieldBytes(field: MessageField, value: unknown): Buffer {
  const tag = (wire: number): Buffer => varint(BigInt(field.number * 8 + wire));
  if (value === undefined) return Buffer.alloc(0);
  if (Array.isArray(value)) return Buffer.concat(value.map((item) => fieldBytes(field, item)));
  if (value instanceof Repeated) {
    const item = fieldBytes(field, value.item);
    return timesOver(item, value.countOf(item.length));
  }
  if (typeof value === 'bigint' || typeof value === 'boolean' || Number.isInteger(value))
    return Buffer.concat([tag(0), varint(BigInt(value as number))]);
  if (typeof value === 'number') return Buffer.concat([tag(1), Buffer.alloc(8, 0xff)]);
  const content = toProtobuf(messageIn(field), value);
  return Buffer.concat([tag(2), varint(BigInt(content.length)), content]);
}

/** One connection with one call. Some have a burst of arbitrary frames after the header fields. */
function grpcRequest(prng: Prng, path: string, token: string, body: Buffer, endsStream: boolean): Buffer {
  const writer = new FrameWriter();
  writer.frame(frameType.settings, 0, 0, Buffer.of(0, setting.initialWindow), uint32(WINDOW_BYTES));
  writer.frame(frameType.windowUpdate, 0, 0, uint32(WINDOW_BYTES));
  const fields = {
    ':method': 'POST',
    ':scheme': 'http',
    ':path': path,
    'content-type': 'application/grpc',
    token,
  };
  writer.frame(frameType.headers, frameFlag.endHeaders, 1, encodeFields(fields));
  if (prng.chance(0.05)) {
    const [type, flags, stream] = [prng.below(11), pick(prng, [0, 1, 4, 5, 8, 0xff]), pick(prng, [0, 1, 3])];
    const payload = Buffer.alloc(pick(prng, [0, 4, 5, 6, 8, 16_380]), pick(prng, [0, 4, 0x7f, 0xff]));
    repeat(payload.length > 8 ? 10 : pick(prng, [1, 12_000]), () =>
      writer.frame(type, flags, stream, payload),
    );
  }
  for (let at = 0; at < body.length; at += FRAME_BYTES_MAX)
    writer.frame(frameType.data, 0, 1, body.subarray(at, at + FRAME_BYTES_MAX));
  if (endsStream) writer.frame(frameType.data, frameFlag.endStream, 1);
  return Buffer.concat([PREFACE, ...writer.take()]);
}

/** Returns a function that detects when the server has ended the call or the connection. */
function untilStatus(): (chunk: Buffer) => boolean {
  const reader = new FrameReader();
  return (chunk) => {
    reader.push(chunk);
    for (let frame = reader.next(); frame !== null; frame = reader.next()) {
      const { type, flags } = frame;
      if (type === frameType.goAway || type === frameType.resetStream) return true;
      if (type === frameType.headers && (flags & frameFlag.endStream) !== 0) return true;
    }
    return false;
  };
}

const grpcTarget = (path: string, method: Method): Target => ({
  name: `grpc ${path}`,
  async send(prng, server) {
    const tree = requestTree(prng, method, server);
    const whole = toProtobuf(method.request, tree);
    const message = hasAddress(tree) ? whole : perhapsTruncated(prng, whole);
    const framed = Buffer.concat([Buffer.of(0), uint32(message.length), message]);
    const body = perhapsTruncated(prng, timesOver(framed, copiesOf(prng, method, framed.length)));
    const request = grpcRequest(
      prng,
      path,
      tokenFor(prng, server),
      body,
      !method.streams || prng.chance(0.5),
    );
    const options = {
      isComplete: untilStatus(),
      ...((method.streams || method.waits) && { waitMs: WAIT_MS }),
    };
    const response = (await server.exchange('etcdPort', request, options)).toString('latin1');
    // The server sends literal header fields. As in grpc-go, an undecodable request has the status 13 and the prefix "grpc: ".
    return { request, response, isInternalError: /grpc-status.13(?!.*grpc-message.grpc: )/s.test(response) };
  },
});

const jsonTarget = (path: string, method: Method): Target => ({
  name: `json ${path}`,
  async send(prng, server) {
    const text = Buffer.from(toJson(requestTree(prng, method, server)));
    const body = perhapsTruncated(prng, timesOver(text, copiesOf(prng, method, text.length)));
    const request = httpRequest('POST', path, [`Authorization: ${tokenFor(prng, server)}`], body);
    const options = method.streams || method.waits ? leftOpen : {};
    const response = (await server.exchange('etcdPort', request, options)).toString('latin1');
    return { request, response, isInternalError: /"(grpc_)?code":13,"message":"(?!grpc: )/.test(response) };
  },
});

export const etcdTargets: readonly Target[] = Object.entries(services).flatMap(([service, methods]) =>
  Object.entries<Method>(methods).flatMap(([name, method]) => [
    grpcTarget(`/${service}/${name}`, method),
    // The other paths of a method are aliases.
    ...method.paths.slice(0, 1).map((path) => jsonTarget(path, method)),
  ]),
);
