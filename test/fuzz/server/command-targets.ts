/** The commands of the text protocol and of both memcached protocols, from the tables of their parsers. */
import type { Prng } from '#dist/base/prng.js';
import {
  binaryForms,
  type BinaryForm,
} from '#dist/server/protocols/memcached/wire/memcached-binary-forms.js';
import {
  BINARY_REQUEST,
  HEADER_BYTES,
} from '#dist/server/protocols/memcached/wire/memcached-binary-requests.js';
import { MemcachedLine } from '#dist/server/protocols/memcached/wire/memcached-line.js';
import { commands } from '#dist/server/protocols/text/wire/text-line.js';
import { pick, repeat } from '../choices.ts';
import type { FuzzedServer, PortName } from './fuzzed-server.ts';
import { tokenFor, type Result, type Target } from './target.ts';
import { extremeNumber, oddText, perhapsTruncated, timesOver, word } from './values.ts';

const SASL_AUTH = 0x21;
const keywords = ['noreply', 'metadump', 'mgdump', 'cachedump', 'all', 'items', 'settings', 'slabs'];

/**
 * Builds a command with a key and `numbers` numbers, each equal to the value's length. Most lines have one
 * hostile token.
 */
function commandOf(prng: Prng, name: string, numbers: number): string {
  const tokens = [prng.chance(0.7) ? word(prng) : pick(prng, keywords), ...repeat(numbers, () => '1')];
  const hostile = prng.chance(0.7) ? String(extremeNumber(prng)) : oddText(prng).slice(0, 60_000);
  const flag = (): string =>
    pick(prng, 'bcfhklqstuvCDEFIJMNORTx'.split('')) + pick(prng, ['', '', '1', hostile]);
  if (prng.chance(0.6)) tokens[prng.below(tokens.length)] = hostile;
  else if (prng.chance(0.5)) tokens.push(...repeat(1 + prng.below(3), flag));
  else if (prng.chance(0.3)) tokens.push(prng.chance(0.5) ? pick(prng, keywords) : 'a '.repeat(20_000));
  return `${name} ${tokens.join(' ')}\r\n1\r\n`;
}

async function send(
  prng: Prng,
  server: FuzzedServer,
  port: PortName,
  login: Buffer,
  body: Buffer,
): Promise<Result> {
  const pipelined = prng.chance(0.05) ? timesOver(body, Math.ceil(20_000 / body.length)) : body;
  const request = perhapsTruncated(prng, Buffer.concat([login, pipelined]));
  const response = (await server.exchange(port, request)).toString('latin1');
  // These protocols report internal errors like timeouts and overload, so only the exception counter shows them.
  return { request, response, isInternalError: false };
}

const textTargets = commands.map(({ kind, fields }): Target => ({
  name: `text ${kind}`,
  send(prng, server) {
    const login = Buffer.from(`auth root ${tokenFor(prng, server)}\r\n`);
    return send(prng, server, 'clientPort', login, Buffer.from(commandOf(prng, kind, fields - 2), 'latin1'));
  },
}));

const memcachedTargets = [...MemcachedLine.commands.keys()].map((name): Target => ({
  name: `memcached ${name}`,
  send(prng, server) {
    const credentials = `root ${tokenFor(prng, server)}`;
    const login = Buffer.from(`set auth 0 0 ${credentials.length}\r\n${credentials}\r\n`);
    const lines = [`${name}\r\n`, ...repeat(5, (numbers) => commandOf(prng, name, numbers))];
    return send(prng, server, 'memcachedPort', login, Buffer.from(lines.join(''), 'latin1'));
  },
}));

function packetOf(opcode: number, extras: Buffer, key: string, value: string): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt8(BINARY_REQUEST, 0);
  header.writeUInt8(opcode, 1);
  header.writeUInt16BE(key.length, 2);
  header.writeUInt8(extras.length, 4);
  header.writeUInt32BE(extras.length + key.length + value.length, 8);
  return Buffer.concat([header, extras, Buffer.from(key + value, 'latin1')]);
}

const binaryTarget = (opcode: number, form: BinaryForm): Target => ({
  name: `memcached binary ${form.kind} (${opcode})`,
  send(prng, server) {
    const text = (): string => (prng.chance(0.8) ? word(prng) : oddText(prng));
    const extremeByte = (): number => pick(prng, [0, 0, 0x7f, 0x80, 0xff]);
    const extras = Buffer.alloc(pick(prng, form.extras), extremeByte());
    const packet = packetOf(
      opcode,
      extras,
      form.key === 'none' ? '' : text().slice(0, 65_535),
      form.hasValue ? text() : '',
    );
    // Sometimes corrupt a header byte, which changes the packet's lengths or its version.
    if (prng.chance(0.4)) packet[2 + prng.below(HEADER_BYTES - 2)] = extremeByte();
    const login = packetOf(SASL_AUTH, Buffer.alloc(0), 'PLAIN', `\0root\0${tokenFor(prng, server)}`);
    return send(prng, server, 'memcachedPort', login, packet);
  },
});

export const commandTargets: readonly Target[] = [
  ...textTargets,
  ...memcachedTargets,
  ...[...binaryForms].map(([opcode, form]) => binaryTarget(opcode, form)),
];
