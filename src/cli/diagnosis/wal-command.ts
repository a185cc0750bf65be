import { dirname, resolve } from 'node:path';
import type { Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { dumpWal, NOT_USABLE } from '../../storage/wal/dump.ts';
import { SLOTS_FILE } from '../../storage/wal/hard-state-slots.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { sequenceOf } from '../../storage/wal/segment.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';

export function registerWal(program: Command): void {
  const wal = program
    .command('wal')
    .summary('dump a write-ahead log')
    .description('inspect a write-ahead log');
  withExitCodes(wal.command('dump'), { ...basicExitCodes, 3: 'the log is damaged' })
    .description('print a log in readable form; read-only, so it is safe while the server is running')
    .argument('<directory>', "a server's data directory, or the log directory in it")
    .action((directory: string) => {
      const inner = `${directory}/log`;
      const path = nodeVfs.exists(inner) ? inner : directory;
      if (!nodeVfs.exists(path)) throw invalid(`${directory}: no such directory`);
      const names = nodeVfs.list(path);
      if (!names.some((name) => name === SLOTS_FILE || sequenceOf(name) !== null)) {
        throw invalid(`${directory} contains no log`);
      }
      Identity.checkRelease(nodeVfs, dirname(resolve(path)));
      for (const line of dumpWal(nodeVfs, path)) {
        console.log(line);
        if (line.startsWith(NOT_USABLE)) process.exitCode = exitCodes.damaged;
      }
    });
}
