/** The directory in which a Sentinel keeps its grants. No two processes must use one id, so it is locked, and a copy does not count. */
import { lstatSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '../../base/logger.ts';
import { orNull } from '../../base/or-null.ts';
import { PRIVATE_DIRECTORY, PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { messageOf } from '../../common/errors.ts';
import { parseWitnessReport } from '../../replication/replica/members/witnesses.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import type { WitnessState, WitnessStore } from './witness.ts';

interface Stored extends WitnessState {
  /** Identifies the directory in its file system. */
  readonly home: string;
}

function read(path: string, home: string): WitnessState | null {
  const { id, grants, home: savedHome } = JSON.parse(readFileSync(path, 'utf8')) as Stored;
  const isValid = [['', null] as const, ...grants].every(
    ([clusterId, grant]) => parseWitnessReport({ id, clusterId, grant }) !== null,
  );
  return isValid && savedHome === home ? { id, grants } : null;
}

/** Returns null if the directory cannot be used. The lock lasts until the process exits. */
export async function openWitnessStore(directory: string, logger: Logger): Promise<WitnessStore | null> {
  const path = join(directory, 'grants.json');
  const report = (error: unknown): void =>
    logger.info(
      {},
      `after each restart, this Sentinel counts for a failover only once it has reached both servers, because it cannot keep its state: ${messageOf(error)}`,
    );
  try {
    mkdirSync(directory, { recursive: true, mode: PRIVATE_DIRECTORY });
    const stats = lstatSync(directory, { bigint: true });
    // The usual `dir` is /tmp.
    if (!stats.isDirectory() || Number(stats.uid) !== (process.getuid?.() ?? 0))
      throw new Error(`${directory} is not a directory of this user`);
    await lockDirectory(directory);
    const home = `${stats.ino} ${stats.birthtimeNs}`;
    return {
      saved: orNull(() => read(path, home)),
      save(state) {
        try {
          replaceFile(path, `${JSON.stringify({ home, ...state } satisfies Stored)}\n`, PRIVATE_FILE);
          return true;
        } catch (error) {
          report(error);
          return false;
        }
      },
    };
  } catch (error) {
    report(error);
    return null;
  }
}
