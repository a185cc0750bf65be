/** The files that a first start loads. Each is created once for a run, so all systems get the same bytes. */
import { randomBytes } from 'node:crypto';
import { createWriteStream, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { copyFile, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { encodeCommand } from '#dist/migration/redis/resp.js';
import { createValkeyAlone, dataDirectory } from '../systems/fixed-leader.ts';
import { valkeyTool } from '../systems/programs.ts';
import { until } from '../systems/system.ts';
import { leaderPort, runProgram } from './outside-client.ts';
import { standard } from './standard.ts';

const FILE_NAMES = { dump: 'dump.rdb', aof: 'appendonly.aof' } as const;
const COMMANDS_PER_CHUNK = 1_000;
const HASH_FIELDS = ['name', 'email', 'token', 'state'];

export type Format = keyof typeof FILE_NAMES;

/** The first key, which is a string. */
export const FIRST_KEY = 'key:0';

const randomText = (bytes: number): string => randomBytes(0.75 * bytes).toString('base64');

/** Keys with even numbers are strings. The others are hashes with as many bytes in their values. */
function commandFor(number: number): string[] {
  if (number % 2 === 0) return ['SET', `key:${number}`, randomText(standard.valueBytes)];
  const fieldBytes = standard.valueBytes / HASH_FIELDS.length;
  return ['HSET', `hash:${number}`, ...HASH_FIELDS.flatMap((field) => [field, randomText(fieldBytes)])];
}

function* commandChunks(keys: number): Generator<string> {
  for (let first = 0; first < keys; first += COMMANDS_PER_CHUNK) {
    const length = Math.min(COMMANDS_PER_CHUNK, keys - first);
    yield Array.from({ length }, (_, i) => encodeCommand(commandFor(first + i))).join('');
  }
}

/** Has Valkey load the append-only file and save it. */
async function writeDump(file: string, keys: number): Promise<void> {
  const valkey = await createValkeyAlone({ folder: `${file}.valkey`, keysMax: 0 });
  try {
    await copyRedisFile('aof', keys, dataDirectory(valkey, 0));
    await valkey.start();
    const args = ['-h', '127.0.0.1', '-p', String(await leaderPort(valkey)), 'SAVE'];
    await until(
      'Valkey has saved a dump',
      async () => (await runProgram(valkeyTool('valkey-cli'), args, 0)).startsWith('OK') || null,
    );
    renameSync(join(dataDirectory(valkey, 0), FILE_NAMES.dump), file);
  } finally {
    await valkey.stop();
  }
}

async function createFile(format: Format, keys: number): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-bench-files-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  const file = join(directory, FILE_NAMES[format]);
  await (format === 'dump' ? writeDump(file, keys) : pipeline(commandChunks(keys), createWriteStream(file)));
  await sync(file);
  return file;
}

/** The kernel would otherwise write the file during a measurement. */
async function sync(file: string): Promise<void> {
  const handle = await open(file);
  await handle.sync().finally(() => handle.close());
}

const created = new Map<string, Promise<string>>();

/** Puts a file with this many keys into a server's directory, under Redis's default name. */
export async function copyRedisFile(format: Format, keys: number, directory: string): Promise<void> {
  const id = `${format} ${keys}`;
  const creation = created.get(id) ?? createFile(format, keys);
  created.set(id, creation);
  const file = await creation;
  const copy = join(directory, basename(file));
  await copyFile(file, copy);
  await sync(copy);
}
