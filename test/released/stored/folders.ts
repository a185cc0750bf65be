import { readdirSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import type { EngineName } from '#dist/replication/replica/members/identity.js';
import { monitorNode } from '#dist/server/config/monitors.js';
import { readFolder, type DataFolder } from './contents.ts';
import type { KeyState } from './keys.ts';

/** A replicated state and the directories that have it. */
interface Replicated {
  readonly in: readonly string[];
  /** The lines of a `Ledger` state machine. */
  readonly lines?: readonly string[];
}

/** The contents of a cluster's data directories. */
export interface ClusterContents {
  /** Each directory's own state, by directory name. */
  readonly folders: Readonly<Record<string, object>>;
  /** The distinct replicated states: one if all directories agree. */
  readonly replicated: readonly Replicated[];
}

const NAME = /^(server|monitor|library)-(\d+)$/;

/** Reads all data directories in `root`. Also returns the keys of the most up-to-date server. */
export async function readFolders(
  root: string,
  engine: EngineName,
): Promise<{ readonly contents: ClusterContents; readonly keys: KeyState | null }> {
  const folders: Record<string, object> = {};
  const replicated: { in: string[]; what: object }[] = [];
  let keys: KeyState | null = null;
  for (const name of readdirSync(root)
    .filter((each) => NAME.test(each))
    .sort()) {
    const read = await readFolder(folderOf(root, name, engine));
    folders[name] = read.own;
    const same = replicated.find(({ what }) => isDeepStrictEqual(what, read.replicated));
    if (same === undefined) replicated.push({ in: [name], what: read.replicated });
    else same.in.push(name);
    if (read.keys !== null && read.keys.version >= (keys?.version ?? 0)) keys = read.keys;
  }
  return {
    contents: { folders, replicated: replicated.map(({ in: names, what }) => ({ in: names, ...what })) },
    keys,
  };
}

function folderOf(root: string, name: string, engine: EngineName): DataFolder {
  const [, kind, id] = NAME.exec(name) ?? [];
  const path = `${root}/${name}`;
  if (kind === 'monitor') return { path, kind, serverId: monitorNode(Number(id)), engine: 'raft' };
  return { path, kind: kind === 'library' ? kind : 'server', serverId: Number(id), engine };
}
