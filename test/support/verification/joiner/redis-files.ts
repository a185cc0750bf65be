/** Redis's files on a simulated disk. They are one dump, which is a list of writes in JSON. */
import type { RedisReader } from '#dist/operations/redis-server/redis-reader.js';
import type { Position } from '#dist/operations/redis-server/replicas/position.js';
import { readTextOn, type Vfs } from '#dist/storage/wal/vfs.js';

/** Redis's directory. No real file can have such a path, so code that only observes the machine finds nothing there. */
export const DIRECTORY = '/dev/null/data';

const NAME = 'dump.rdb';
const PATH = `${DIRECTORY}/${NAME}`;

export interface Dump {
  /** Differs whenever Redis has written the file. */
  readonly hash: string;
  /** Also differs in a copy. */
  readonly stamp: string;
  readonly writes: readonly number[];
}

export const dumpOn = (vfs: Vfs): Dump | null =>
  vfs.exists(PATH) ? (JSON.parse(readTextOn(vfs, PATH)) as Dump) : null;

export function writeDump(vfs: Vfs, dump: Dump): void {
  vfs.makeDirectory(DIRECTORY);
  vfs.replace(PATH, JSON.stringify(dump));
}

type Loaded = Position & Pick<Dump, 'writes'>;

export const readerOn = (vfs: Vfs): RedisReader => ({
  fileToLoad: async () => (vfs.exists(PATH) ? PATH : null),
  async fingerprintsOf() {
    const dump = dumpOn(vfs);
    return dump === null ? [] : [{ name: NAME, hash: dump.hash, stamp: dump.stamp, identity: dump.stamp }];
  },
  rdbVersionOf: async () => undefined,
  stampsOf: (path) => ({ stamp: path, identity: path }),
  changedAtMs: () => 0,
  digestOf: async () => undefined as never,
  positionOf: async (file): Promise<Loaded | null> =>
    file === null ? null : { writtenMs: 0, history: null, writes: dumpOn(vfs)!.writes },
  laterChanges: async (_files, loaded) =>
    (dumpOn(vfs)?.writes ?? []).every((write) => (loaded as Loaded | null)?.writes.includes(write))
      ? null
      : 'they have other keys',
  withTemporaryFiles: (_path, work) => work(),
});
