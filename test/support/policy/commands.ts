/** The text protocol, and memcached's text, meta and binary protocols. */
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import {
  binaryForms,
  type BinaryForm,
} from '#dist/server/protocols/memcached/wire/memcached-binary-forms.js';
import {
  binaryStatus,
  BINARY_REQUEST,
  HEADER_BYTES,
} from '#dist/server/protocols/memcached/wire/memcached-binary-requests.js';
import type { TextRequest } from '#dist/server/protocols/text/wire/text-requests.js';
import {
  DELTA,
  entry,
  LISTS,
  READS,
  STORES,
  type Entry,
  type Fixture,
  type Protocol,
  type Rank,
  type Reply,
  type Trait,
  type Verdict,
} from './entry.ts';

class Stream {
  readonly #socket: Socket;
  #received = '';
  #onEvent = (): void => undefined;

  constructor(port: number) {
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
    this.#socket.on('error', () => undefined).on('close', () => this.#onEvent());
    this.#socket.on('data', (chunk: string) => {
      this.#received += chunk;
      this.#onEvent();
    });
  }

  /** Returns what arrives until it is complete or the server closes the connection. */
  async exchange(request: string, isComplete: (received: string) => boolean): Promise<string> {
    this.#received = '';
    this.#socket.write(request, 'latin1');
    while (!isComplete(this.#received) && !this.#socket.closed)
      await new Promise<void>((resolve) => (this.#onEvent = resolve));
    return this.#received;
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }
}

type Row = readonly [
  needs: Rank,
  traits: readonly Trait[],
  request: (fixture: Fixture) => string,
  passes?: RegExp,
];
type Rows<Name extends string> = Readonly<Record<Name, Row> & Record<`${Name}, ${string}`, Row>>;
type Send = (stream: Stream, request: string) => Promise<Reply>;

function protocol(
  {
    name,
    family,
    port,
  }: Pick<Protocol, 'name' | 'family'> & { readonly port: 'ClientPort' | 'MemcachedPort' },
  rows: Readonly<Record<string, Row>>,
  send: Send,
  login: (user: string, secret: string) => string,
): Protocol<Stream> {
  const entries: Record<string, Entry<Stream>> = {};
  for (const [form, [needs, traits, request, passes]] of Object.entries(rows))
    entries[form] = entry(needs, traits, (stream, fixture) => send(stream, request(fixture)), passes);
  return {
    ...{ name, family, entries },
    async connect(ports, credentials) {
      const stream = new Stream(ports[port]);
      if (credentials === null) return stream;
      const reply = await send(stream, login(credentials.user, credentials.secret));
      assert.equal(reply.verdict, 'ok', reply.text);
      return stream;
    },
  };
}

const byPattern = (text: string, verdicts: readonly (readonly [RegExp, Verdict])[]): Reply => ({
  verdict: verdicts.find(([pattern]) => pattern.test(text))?.[1] ?? 'ok',
  text,
});

const data = ({ value }: Fixture, rest = ''): string => `${value.length}${rest}\r\n${value}`;

const textRows: Rows<Exclude<TextRequest['kind'], 'error'>> = {
  auth: ['nothing', [], ({ login }) => `auth ${login.user} ${login.secret}`],
  get: ['read', READS, (f) => `get ${f.key}`],
  getm: ['read', READS, (f) => `getm ${f.key}`],
  set: ['write', STORES, (f) => `set ${f.key} 0 ${data(f)}`],
  cas: ['write', STORES, (f) => `cas ${f.key} 0 ${f.version} ${data(f)}`],
  delete: ['write', ['key'], (f) => `delete ${f.key}`],
};

/** This protocol has one error for a missing login and a missing permission, and one for all malformed requests. */
export const text = protocol(
  { name: 'text', family: 'text', port: 'ClientPort' },
  textRows,
  async (stream, request) =>
    byPattern(
      await stream.exchange(`${request}\r\n`, (reply) => /^(VALUE .*\r\n|(?!VALUE )).*\r\n/.test(reply)),
      [
        [/^ERR_AUTH/, 'denied'],
        [/^ERR_QUOTA/, 'quota'],
        [/^ERR_CMD_ERR/, 'too-large'],
        [/^ERR|^$/, 'other'],
      ],
    ),
  (user, secret) => `auth ${user} ${secret}`,
);

const store = (command: string, traits = STORES): Row => [
  'write',
  traits,
  (f) => `${command} ${f.key} 0 0 ${data(f)}`,
];

/** The policy matrix checks these names against the parser's command table. */
const memcachedRows: Readonly<Record<string, Row>> = {
  get: ['read', READS, (f) => `get ${f.key}`],
  gets: ['read', READS, (f) => `gets ${f.key} ${f.key}`],
  gat: ['write', READS, (f) => `gat 0 ${f.key}`],
  gats: ['write', READS, (f) => `gats 0 ${f.key}`],
  set: store('set'),
  add: store('add', [...STORES, 'absent']),
  replace: store('replace'),
  append: store('append'),
  prepend: store('prepend'),
  cas: ['write', STORES, (f) => `cas ${f.key} 0 0 ${data(f, ` ${f.version}`)}`],
  delete: ['write', ['key'], (f) => `delete ${f.key}`],
  incr: ['write', ['key', 'grows'], (f) => `incr ${f.key} ${DELTA}`],
  decr: ['write', ['key'], (f) => `decr ${f.key} 1`],
  touch: ['write', ['key'], (f) => `touch ${f.key} 0`],
  flush_all: ['admin', ['alone'], () => 'flush_all'],
  mg: ['read', READS, (f) => `mg ${f.key} v c t`],
  'mg, touch': ['write', READS, (f) => `mg ${f.key} v T3600`],
  'mg, vivify': ['write', ['key', 'grows', 'absent'], (f) => `mg ${f.key} v N3600`],
  ms: ['write', STORES, (f) => `ms ${f.key} ${data(f)}`],
  md: ['write', ['key'], (f) => `md ${f.key}`],
  'md, invalidate': ['write', ['key'], (f) => `md ${f.key} I`],
  ma: ['write', ['key', 'grows'], (f) => `ma ${f.key} v D${DELTA}`],
  me: ['read', ['key', 'shows-key'], (f) => `me ${f.key}`],
  lru_crawler: ['some', LISTS, () => 'lru_crawler metadump all'],
  'lru_crawler, mgdump': ['some', LISTS, () => 'lru_crawler mgdump all'],
  stats: ['login', ['totals'], () => 'stats'],
  'stats, settings': ['login', ['totals'], () => 'stats settings'],
  'stats, cachedump': ['some', LISTS, () => 'stats cachedump 1 0'],
  mn: ['nothing', [], () => 'mn'],
  version: ['nothing', [], () => 'version'],
  verbosity: ['nothing', [], () => 'verbosity 1'],
  quit: ['nothing', [], () => 'quit', /^$/],
  shutdown: ['nothing', [], () => 'shutdown', /^ERROR/],
};

/** A request whose fixed reply marks the end of the previous reply. */
const END_MARK = { request: 'lru_crawler\r\n', reply: /(^|\n)ERROR\r\n$/ };

export const memcached = protocol(
  { name: 'memcached text and meta', family: 'memcached', port: 'MemcachedPort' },
  memcachedRows,
  async (stream, request) => {
    const reply = await stream.exchange(`${request}\r\n${END_MARK.request}`, (reply) =>
      END_MARK.reply.test(reply),
    );
    return byPattern(reply.replace(END_MARK.reply, '$1').replaceAll('%2F', '/'), [
      [/^CLIENT_ERROR (unauthenticated|authentication failure)/, 'unauthenticated'],
      [/^CLIENT_ERROR permission denied/, 'denied'],
      [/^SERVER_ERROR quota exceeded/, 'quota'],
      [/^(SERVER_ERROR object too large|CLIENT_ERROR bad command line format)/, 'too-large'],
      [/^(\w*_?ERROR|NOT_|EXISTS|NS|NF|EX|$)/, 'other'],
    ]);
  },
  (user, secret) => `set login 0 0 ${user.length + 1 + secret.length}\r\n${user} ${secret}`,
);

interface Parts {
  readonly extras?: Buffer;
  readonly key?: string;
  readonly value?: string;
}

function packet(
  opcode: number,
  { extras = Buffer.alloc(0), key = '', value = '' }: Parts,
  opaque = 0,
): string {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt8(BINARY_REQUEST, 0);
  header.writeUInt8(opcode, 1);
  header.writeUInt16BE(key.length, 2);
  header.writeUInt8(extras.length, 4);
  header.writeUInt32BE(extras.length + key.length + value.length, 8);
  header.writeUInt32BE(opaque, 12);
  return header.toString('latin1') + extras.toString('latin1') + key + value;
}

/** Parses the complete packets in the received bytes. */
function packetsOf(
  received: string,
): { readonly status: number; readonly opaque: number; readonly body: string }[] {
  const packets = [];
  for (let bytes = Buffer.from(received, 'latin1'); bytes.length >= HEADER_BYTES;) {
    const end = HEADER_BYTES + bytes.readUInt32BE(8);
    if (end > bytes.length) break;
    packets.push({
      status: bytes.readUInt16BE(6),
      opaque: bytes.readUInt32BE(12),
      body: bytes.toString('latin1', HEADER_BYTES, end),
    });
    bytes = bytes.subarray(end);
  }
  return packets;
}

const opcodeOf = (kind: BinaryForm['kind']): number =>
  [...binaryForms].find(([, form]) => form.kind === kind)?.[0] ?? assert.fail(kind);
const keyed =
  (extras: number) =>
  ({ key }: Fixture): Parts => ({ key, extras: Buffer.alloc(extras) });
const valued =
  (extras: number) =>
  (f: Fixture): Parts => ({ ...keyed(extras)(f), value: f.value });
const plain = (user: string, secret: string): Parts => ({ key: 'PLAIN', value: `\0${user}\0${secret}` });
const counted =
  (delta: number) =>
  ({ key }: Fixture): Parts => {
    const extras = Buffer.alloc(20);
    extras.writeUInt32BE(delta, 4);
    return { key, extras };
  };
const empty = (): Parts => ({});

const binaryRows: Readonly<
  Record<BinaryForm['kind'], readonly [Rank, readonly Trait[], (fixture: Fixture) => Parts, RegExp?]>
> = {
  get: ['read', READS, keyed(0)],
  set: ['write', STORES, valued(8)],
  add: ['write', [...STORES, 'absent'], valued(8)],
  replace: ['write', STORES, valued(8)],
  append: ['write', STORES, valued(0)],
  prepend: ['write', STORES, valued(0)],
  delete: ['write', ['key'], keyed(0)],
  incr: ['write', ['key', 'grows'], counted(DELTA)],
  decr: ['write', ['key'], counted(1)],
  touch: ['write', ['key'], keyed(4)],
  gat: ['write', READS, keyed(4)],
  flush_all: ['admin', ['alone'], empty],
  stat: ['login', ['totals'], empty],
  noop: ['login', [], empty],
  version: ['nothing', [], empty],
  quit: ['nothing', [], empty],
  'sasl-list': ['nothing', [], empty],
  'sasl-auth': ['nothing', [], ({ login }) => plain(login.user, login.secret)],
  // The mechanism PLAIN has no second step.
  'sasl-step': ['nothing', [], ({ login }) => plain(login.user, login.secret), /^32 /],
};

const binaryVerdicts: Readonly<Record<number, Verdict>> = {
  [binaryStatus.ok]: 'ok',
  [binaryStatus.unauthenticated]: 'unauthenticated',
  [binaryStatus.denied]: 'denied',
  [binaryStatus.outOfMemory]: 'quota',
  [binaryStatus.tooLarge]: 'too-large',
  [binaryStatus.invalid]: 'too-large',
};

/** One entry for each opcode, including the quiet ones. */
export const binary = protocol(
  { name: 'memcached binary', family: 'memcached', port: 'MemcachedPort' },
  Object.fromEntries(
    [...binaryForms].map(([opcode, { kind }]): [string, Row] => {
      const [needs, traits, parts, passes] = binaryRows[kind];
      const request = (fixture: Fixture): string => packet(opcode, parts(fixture));
      return [
        `${kind}, opcode ${opcode}`,
        passes ? [needs, traits, request, passes] : [needs, traits, request],
      ];
    }),
  ),
  async (stream, request) => {
    const endMark = packet(opcodeOf('version'), {}, 1);
    const received = await stream.exchange(
      request + endMark,
      (bytes) => packetsOf(bytes).at(-1)?.opaque === 1,
    );
    const packets = packetsOf(received).filter(({ opaque }) => opaque === 0);
    const verdict = binaryVerdicts[packets[0]?.status ?? binaryStatus.ok] ?? 'other';
    return { verdict, text: packets.map(({ status, body }) => `${status} ${body}`).join('\n') };
  },
  (user, secret) => packet(opcodeOf('sasl-auth'), plain(user, secret)),
);
