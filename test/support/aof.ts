/** Builds the files of a Redis data directory for tests. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { bytesOf } from '#dist/base/byte-strings.js';
import { encodeCommand } from '#dist/migration/redis/resp.js';
import { string } from './rdb.ts';

/** Each command is a line of words. */
export const aofOf = (...lines: string[]): Buffer =>
  bytesOf(lines.map((line) => encodeCommand(line.split(' '))).join(''));

/** The record with the time at which a snapshot was saved. */
export const savedAt = (ms: number): string =>
  `\xfa${string('ctime')}${string(String(Math.floor(ms / 1_000)))}`;

/** The files of a multi-part append-only file with the default names. */
export function multiPart(base: Buffer, ...incremental: Buffer[]): Record<string, Buffer | string> {
  const names = [
    'appendonly.aof.1.base.rdb',
    ...incremental.map((_, at) => `appendonly.aof.${at + 1}.incr.aof`),
  ];
  const manifest = names
    .map((name, at) => `file ${name} seq ${at || 1} type ${at === 0 ? 'b' : 'i'}\n`)
    .join('');
  return {
    'appendonlydir/appendonly.aof.manifest': manifest,
    ...Object.fromEntries([base, ...incremental].map((bytes, at) => [`appendonlydir/${names[at]}`, bytes])),
  };
}

/** Creates a directory that is removed when the test ends. */
export function directoryWith(t: TestContext, files: Readonly<Record<string, Buffer | string>>): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content);
  }
  return directory;
}
