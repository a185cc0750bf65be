import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';

/*
 * Stores data directories as a sparse tar archive, so that the zeros of preallocated files take no space.
 * Node.js does the compression, so unpacking needs only `tar`.
 */

/** Archives everything in `root` except sockets, which are process locks. Requires GNU tar and cp. */
export function pack(root: string, file: string): void {
  const sparse = mkdtempSync(join(tmpdir(), 'kvraft-pack-'));
  try {
    run('cp', ['--recursive', '--sparse=always', `${root}/.`, sparse]);
    const plain = ['--owner=0', '--group=0', '--numeric-owner', '--mtime=@0', '--sort=name'];
    const archive = run('tar', ['--create', '--sparse', ...plain, '-C', sparse, ...readdirSync(sparse)]);
    const params = {
      [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS,
      // Higher qualities are many times slower.
      [constants.BROTLI_PARAM_QUALITY]: 9,
    };
    writeFileSync(file, brotliCompressSync(archive, { params }));
  } finally {
    rmSync(sparse, { recursive: true });
  }
}

export function unpack(file: string, root: string): void {
  run('tar', ['-x', '-C', root], brotliDecompressSync(readFileSync(file)));
}

function run(command: string, args: readonly string[], input?: Buffer): Buffer {
  const { status, error, stdout, stderr } = spawnSync(command, args, { input, maxBuffer: 2 ** 30 });
  if (status !== 0) throw error ?? new Error(`${command}: ${stderr.toString()}`);
  return stdout;
}
