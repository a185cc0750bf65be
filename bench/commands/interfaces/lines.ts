/** The interfaces on plain sockets: the text protocol, both of memcached's, and Redis with waiting clients. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { encodeCommand } from '#dist/migration/redis/resp.js';
import { binaryForms } from '#dist/server/protocols/memcached/wire/memcached-binary-forms.js';
import { MemcachedLine } from '#dist/server/protocols/memcached/wire/memcached-line.js';
import { commands } from '#dist/server/protocols/text/wire/text-line.js';
import { numbers, packet, packets } from '#test/support/server/protocols/memcached/wire/memcached-binary.js';
import { entriesOf, LISTED, suite, type Own } from './suite.ts';

interface Framing {
  /** A request that follows each other one, so that its reply marks the end. */
  readonly last: string;
  readonly isComplete: (reply: string) => boolean;
  readonly isError: (reply: string) => boolean;
}

interface Line extends AsyncDisposable {
  ask(request: string): Promise<string>;
}

async function openLine(port: number, { last, isComplete, isError }: Framing): Promise<Line> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1');
  await once(socket, 'connect');
  let answer: PromiseWithResolvers<string> | null = null;
  let reply = '';
  socket.on('error', (error) => answer?.reject(error));
  socket.on('end', () => answer?.reject(new Error('the server closed the connection')));
  socket.on('data', (text: string) => {
    // Subscribers drop their messages.
    if (answer === null || !isComplete((reply += text))) return;
    if (isError(reply)) answer.reject(new Error(JSON.stringify(reply.slice(0, 100))));
    else answer.resolve(reply);
    [answer, reply] = [null, ''];
  });
  return {
    ask(request) {
      socket.write(request + last, 'latin1');
      return (answer = Promise.withResolvers()).promise;
    },
    [Symbol.asyncDispose]: async () => void socket.destroy(),
  };
}

const opener =
  (framing: Framing, put: (key: string, value: string) => string) =>
  async (port: number, own: Own): Promise<Line> => {
    const line = await openLine(port, framing);
    for (const [key, value] of entriesOf(own)) await line.ask(put(key, value));
    return line;
  };

/** Sends each request after the reply to the one before. */
const steps =
  (requestsOf: (own: Own) => string | readonly string[]) =>
  async (line: Line, own: Own): Promise<void> => {
    for (const request of [requestsOf(own)].flat()) await line.ask(request);
  };

const block = (head: string, value: string, tail = ''): string =>
  `${head} ${value.length}${tail}\r\n${value}\r\n`;

const textSet = (key: string, value: string): string => block(`set ${key} 0`, value);

export const text = suite({
  ...{ port: 'ClientPort', original: null },
  open: opener(
    {
      last: '',
      isComplete: (reply) =>
        reply.endsWith('\r\n') && (!reply.startsWith('VALUE') || reply.indexOf('\n') < reply.length - 1),
      isError: (reply) => reply.startsWith('ERR'),
    },
    textSet,
  ),
  cycles: {
    get: steps(({ key }) => `get ${key}\r\n`),
    getm: steps(({ key }) => `getm ${key}\r\n`),
    set: steps(({ key, value }) => textSet(key, value)),
    'set; delete': steps(({ fresh, value }) => [textSet(fresh, value), `delete ${fresh}\r\n`]),
    async 'getm; cas'(line, { key, value }) {
      const [, version] = (await line.ask(`getm ${key}\r\n`)).split(' ');
      await line.ask(block(`cas ${key} 0 ${version}`, value));
    },
  },
  operations: () => commands.map(({ kind }) => kind),
  untimed: { 'needs users': /^auth$/ },
});

const store = (verb: string, key: string, value: string): string => block(`${verb} ${key} 0 0`, value);

export const memcached = suite({
  ...{ port: 'MemcachedPort', original: 'memcached' },
  open: opener(
    {
      last: 'mn\r\n',
      isComplete: (reply) => reply.endsWith('MN\r\n'),
      isError: (reply) => /^(\w*ERROR|NOT_|EXISTS|E[NX]\r|N[FS])/.test(reply),
    },
    (key, value) => store('set', key, value),
  ),
  cycles: {
    mn: steps(() => ''),
    get: steps(({ key }) => `get ${key}\r\n`),
    'get 20 keys': steps(() => `get ${LISTED.join(' ')}\r\n`),
    gets: steps(({ key }) => `gets ${key}\r\n`),
    gat: steps(({ key }) => `gat 86400 ${key}\r\n`),
    gats: steps(({ key }) => `gats 86400 ${key}\r\n`),
    touch: steps(({ key }) => `touch ${key} 86400\r\n`),
    set: steps(({ key, value }) => store('set', key, value)),
    replace: steps(({ key, value }) => store('replace', key, value)),
    'add; append; prepend; delete': steps(({ fresh, value }) => [
      ...['add', 'append', 'prepend'].map((verb) => store(verb, fresh, value)),
      `delete ${fresh}\r\n`,
    ]),
    async 'gets; cas'(line, { key, value }) {
      const [, version] = /(\d+)\r/.exec(await line.ask(`gets ${key}\r\n`)) ?? [];
      await line.ask(block(`cas ${key} 0 0`, value, ` ${version}`));
    },
    incr: steps(({ counter }) => `incr ${counter} 1\r\n`),
    decr: steps(({ counter }) => `decr ${counter} 1\r\n`),
    mg: steps(({ key }) => `mg ${key} v t c\r\n`),
    'ms; md': steps(({ fresh, value }) => [block(`ms ${fresh}`, value, ' T86400'), `md ${fresh}\r\n`]),
    ma: steps(({ counter }) => `ma ${counter} v\r\n`),
    me: steps(({ key }) => `me ${key}\r\n`),
    version: steps(() => 'version\r\n'),
    stats: steps(() => 'stats\r\n'),
  },
  operations: () => [...MemcachedLine.commands.keys()],
  untimed: {
    'would remove what other cycles need': /^flush_all$/,
    'ends the connection, or is for operators': /^(quit|shutdown|verbosity|lru_crawler)$/,
  },
});

/** Sends the first opcode of a kind. The others only change whether the reply is sent, and whether it has the key. */
function binary(kind: string, key = '', value = '', extras = ''): string {
  const [opcode] = binaryForms.entries().find(([, form]) => form.kind === kind) ?? [-1];
  return packet(opcode, { key, value, extras });
}

const NEVER_EXPIRES = numbers(0, 0);
const A_DAY = numbers(86_400);
const BY_ONE = numbers(1n, 0n, 0);
const END = 0x656e6421;
const NOOP = 0x0a;

export const memcachedBinary = suite({
  ...{ port: 'MemcachedPort', original: 'memcached' },
  open: opener(
    {
      last: packet(NOOP, { opaque: END }),
      isComplete: (reply) => reply.endsWith(numbers(END, 0n)),
      isError: (reply) => packets(reply).some(({ status }) => status !== 0),
    },
    (key, value) => binary('set', key, value, NEVER_EXPIRES),
  ),
  cycles: {
    noop: steps(() => ''),
    get: steps(({ key }) => binary('get', key)),
    gat: steps(({ key }) => binary('gat', key, '', A_DAY)),
    touch: steps(({ key }) => binary('touch', key, '', A_DAY)),
    set: steps(({ key, value }) => binary('set', key, value, NEVER_EXPIRES)),
    replace: steps(({ key, value }) => binary('replace', key, value, NEVER_EXPIRES)),
    'add; append; prepend; delete': steps(({ fresh, value }) => [
      binary('add', fresh, value, NEVER_EXPIRES),
      ...['append', 'prepend'].map((kind) => binary(kind, fresh, value)),
      binary('delete', fresh),
    ]),
    incr: steps(({ counter }) => binary('incr', counter, '', BY_ONE)),
    decr: steps(({ counter }) => binary('decr', counter, '', BY_ONE)),
    version: steps(() => binary('version')),
    stat: steps(() => binary('stat')),
  },
  operations: () => Array.from(binaryForms.values(), ({ kind }) => kind),
  untimed: {
    'would remove what other cycles need': /^flush_all$/,
    'ends the connection, or needs users': /^(quit|sasl-.*)$/,
  },
});

const resp = (line: string): string => encodeCommand(line.split(' '));

const RESP: Framing = {
  last: resp('ECHO end'),
  isComplete: (reply) => reply.endsWith('\r\nend\r\n'),
  isError: (reply) => /^-/m.test(reply),
};

/** All clients pass one element around, so all but one are blocked. Each also has a subscriber, on a second connection. */
export const redisWaiters = suite({
  ...{ port: null, original: 'valkey-alone' },
  async open(port, { index, key, value }): Promise<Line> {
    const [line, subscriber] = [
      await openLine(port, RESP),
      await openLine(port, { ...RESP, last: resp('PING end') }),
    ];
    await subscriber.ask(
      [`SUBSCRIBE all ${key}`, `PSUBSCRIBE ${key}:*`, `SSUBSCRIBE ${key}`].map(resp).join(''),
    );
    const first = [
      ...['DEL list zset stream', `RPUSH list ${value}`, `ZADD zset 0 ${value}`],
      ...[`XADD stream * data ${value}`, 'XGROUP CREATE stream readers 0'],
    ];
    if (index === 0) await line.ask(first.map(resp).join(''));
    return {
      ask: (request) => line.ask(resp(request)),
      async [Symbol.asyncDispose]() {
        for (const each of [line, subscriber]) await each[Symbol.asyncDispose]();
      },
    };
  },
  cycles: {
    'BLPOP; RPUSH': steps(({ value }) => ['BLPOP list 0', `RPUSH list ${value}`]),
    'BLPOP of two keys; RPUSH': steps(({ fresh, value }) => [
      `BLPOP ${fresh} list 60`,
      `RPUSH list ${value}`,
    ]),
    'BLMOVE; LMOVE': steps(({ fresh }) => [
      `BLMOVE list ${fresh} LEFT LEFT 0`,
      `LMOVE ${fresh} list LEFT LEFT`,
    ]),
    'BZPOPMIN; ZADD': steps(({ value }) => ['BZPOPMIN zset 0', `ZADD zset 0 ${value}`]),
    'XREADGROUP; XADD': steps(({ key, value }) => [
      `XREADGROUP GROUP readers ${key} COUNT 1 BLOCK 0 NOACK STREAMS stream >`,
      `XADD stream MAXLEN 10 * data ${value}`,
    ]),
    'PUBLISH to one channel subscriber': steps(({ key, value }) => `PUBLISH ${key} ${value}`),
    'PUBLISH to one pattern subscriber': steps(({ key, value }) => `PUBLISH ${key}:a ${value}`),
    'SPUBLISH to one subscriber': steps(({ key, value }) => `SPUBLISH ${key} ${value}`),
    'PUBLISH to all subscribers': steps(({ value }) => `PUBLISH all ${value}`),
  },
  // `cycles.ts` covers the table of commands.
  operations: () => [],
  untimed: {},
});
