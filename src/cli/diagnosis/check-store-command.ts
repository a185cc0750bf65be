import { spawnSync } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';
import { Option, type Command } from 'commander';
import { packageRoot } from '../../common/package-root.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { checkAnyState } from '../../state/frozen/program.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { openReadOnly } from '../../storage/store/lmdb-read-only.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { counted } from '../../base/counted.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';

const KVRAFT = join(packageRoot, 'bin', 'kvraft.js');

interface CheckOptions {
  readonly json?: true;
  readonly unguarded?: true;
}

/**
 * Runs the check in a child process, because a corrupt file can crash LMDB. The data directory is locked
 * during the check, because a server would crash if another process had its state open.
 */
async function checkGuarded(directory: string, { json }: CheckOptions): Promise<void> {
  const lock = isWritable(directory) ? await lockDirectory(directory) : null;
  const args = [KVRAFT, 'check-store', directory, '--unguarded', ...(json ? ['--json'] : [])];
  const { status, signal } = spawnSync(process.execPath, args, { stdio: 'inherit' });
  lock?.release();
  if (signal === 'SIGSEGV' || signal === 'SIGBUS' || signal === 'SIGABRT') {
    throw new KvraftError(
      'STORE_DAMAGED',
      `cannot read the state (${signal}): it is damaged; rebuild this server with kvraft server --rebuild`,
    );
  }
  process.exitCode = status ?? exitCodes.failed;
}

/** A read-only directory, such as a mounted backup, needs no lock because no server can run in it. */
function isWritable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

export function registerCheckStore(program: Command): void {
  withExitCodes(program.command('check-store'), { ...basicExitCodes, 3: 'the state is damaged' })
    .summary("verify a server's data")
    .description("read a stopped server's entire state and verify it against the stored digest")
    .argument('<directory>', "the server's data directory")
    .option('--json', 'print the result as JSON')
    .addOption(new Option('--unguarded').hideHelp())
    .action(async (directory: string, options: CheckOptions) => {
      const path = `${directory}/state`;
      if (!nodeVfs.exists(path)) {
        throw invalid(
          `${directory} is not a server's data directory: it has no state/. Name a directory such as data/server-0, or kvraft/server-0 in the dir of kvraft redis-server`,
        );
      }
      Identity.checkRelease(nodeVfs, directory);
      if (options.unguarded !== true) return checkGuarded(directory, options);
      const state = openReadOnly(path);
      try {
        const check = checkAnyState(state.storage);
        const { index, term } = state.position;
        if (options.json) console.log(JSON.stringify({ index, term, ...check }));
        else
          console.log(
            `${counted(check.keyCount, 'key')} at index ${index} of term ${term}, digest ${check.stateHash}`,
          );
        if (check.stateHash !== check.savedStateHash) {
          throw new KvraftError(
            'STORE_DAMAGED',
            `the stored digest is ${check.savedStateHash}: the state is damaged; rebuild this server with kvraft server --rebuild`,
          );
        }
      } finally {
        state.close();
      }
    });
}
