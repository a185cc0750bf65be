/** `--write-back`: replaces Redis's files with the keys that kvraft has, whether or not its server is running. */
import { constants, readFileSync, renameSync, statSync } from 'node:fs';
import { chmod, chown, copyFile, open, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileTarget } from '../../backup/target.ts';
import { counted } from '../../base/counted.ts';
import { connect, type Client, type ConnectOptions } from '../../client/index.ts';
import { hasCode } from '../../common/errors.ts';
import { trimWord } from '../../common/input/words.ts';
import { exportRdb } from '../../migration/rdb/export-rdb.ts';
import { lockDirectory } from '../../replication/wal/directory-lock.ts';
import { nodeVfs } from '../../replication/wal/node-vfs.ts';
import { connectAsOwner } from '../serve/owner-client.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { ServerIncarnation } from '../../server/runtime/server.ts';
import { prepareOwnServer } from './own-server.ts';
import { entriesIn, fingerprintsOf } from './redis-files.ts';
import { OWN_TIMEOUT_MS } from './serve-redis.ts';
import type { FileNames } from './settings.ts';
import { redisRunningIn } from './surroundings.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';
import { Volume } from './volume.ts';

const PERMISSIONS = 0o777;

/** What the command provides. */
interface Surroundings {
  readonly reporter: Reporter;
  /** Finds the running server by its configuration file. */
  readonly locate: (file: string) => Pick<ConnectOptions, 'servers' | 'tls'>;
  /** For the server that runs if there is none. */
  readonly incarnation: () => Promise<ServerIncarnation>;
}

interface Source extends AsyncDisposable {
  readonly client: Client;
  readonly isRunning: boolean;
}

/** Connects to the running server, or else runs one that has no Redis port. */
async function openSource(volume: Volume, { locate, incarnation }: Surroundings): Promise<Source> {
  try {
    await lockDirectory(volume.volume);
  } catch (error) {
    if (!hasCode(error, 'DATA_LOCKED')) throw error;
    const token = trimWord(readFileSync(volume.tokenFile, 'utf8'));
    const client = await connect({
      ...locate(volume.singleFile),
      token,
      timeout: OWN_TIMEOUT_MS,
      connectTimeout: 5_000,
    }).catch((cause: unknown) => {
      if (!hasCode(cause, 'UNREACHABLE')) throw cause;
      throw invalid(
        "the server is running, but cannot be reached from here: stop it, or run this command in the server's container",
      );
    });
    return { client, isRunning: true, [Symbol.asyncDispose]: () => client.close() };
  }
  const start = await prepareOwnServer(volume);
  const server = await start({
    ...(await incarnation()),
    whyClosed: () => 'a write-back is running',
  });
  const client = await connectAsOwner(server, OWN_TIMEOUT_MS);
  return { client, isRunning: false, [Symbol.asyncDispose]: () => client.close().then(() => server.stop()) };
}

/** Returns the number of keys. All versions of Redis accept a snapshot as their append-only file, and convert it if they need to. */
async function writeFiles(
  client: Client,
  staging: string,
  names: FileNames,
  options: Translation['rdb'],
  reporter: Reporter,
): Promise<number> {
  const snapshot = join(staging, names.snapshot);
  const target: FileTarget = {
    canRestart: true,
    // oxlint-disable-next-line one-way/replace-file -- Only complete files leave the staging directory.
    write: (chunks) => writeFile(snapshot, chunks).then(() => snapshot),
  };
  const noOtherServer = (): Promise<Client> => Promise.reject(invalid('there is only one server'));
  const connector = {
    connect: noOtherServer,
    connectTo: noOtherServer,
    isUnavailable: () => false,
    notice: (message: string) => reporter.info(message),
  };
  const { signal } = new AbortController();
  const { keys } = await exportRdb(target, {
    client,
    connector,
    signal,
    reporter,
    prefix: '',
    options,
  });
  if (names.isAppendOnly)
    // oxlint-disable-next-line one-way/replace-file -- Only complete files leave the staging directory.
    await copyFile(snapshot, join(staging, names.appendFile), constants.COPYFILE_FICLONE);
  for (const name of entriesIn(staging, names)) {
    await using file = await open(join(staging, name), 'r+');
    await file.sync();
  }
  return keys;
}

/** Moves all entries or none. One that is mounted separately cannot be moved. */
function moveAll(names: readonly string[], from: string, to: string): void {
  for (const [at, name] of names.entries()) {
    try {
      renameSync(join(from, name), join(to, name));
    } catch (error) {
      moveAll(names.slice(0, at), to, from);
      throw error;
    }
  }
  nodeVfs.syncDirectory(to);
}

/** Gives a new file the owner and the permissions of Redis's file or directory, so that Redis can use it, and no further user. */
async function inheritAccess(file: string, model: string): Promise<void> {
  const stats = statSync(model);
  // A directory can only restrict the permissions: /tmp is writable for all users.
  await chmod(file, stats.isDirectory() ? stats.mode & statSync(file).mode & PERMISSIONS : stats.mode);
  if (process.getuid?.() === 0) await chown(file, stats.uid, stats.gid);
}

/** Returns the directory that has the replaced files, or null if there were none. Those of an earlier write-back are not kept. */
async function install(
  volume: Volume,
  staging: string,
  names: FileNames,
  isOwn: boolean,
): Promise<string | null> {
  const { directory } = volume;
  const [existing, written] = [entriesIn(directory, names), entriesIn(staging, names)];
  for (const name of written) await inheritAccess(join(staging, name), join(directory, existing[0] ?? '.'));
  const replaced = existing.filter((name) => !isOwn || !written.includes(name));
  const archive = replaced.length === 0 ? null : volume.newArchive();
  if (archive !== null) moveAll(replaced, directory, archive);
  moveAll(written, staging, directory);
  return archive;
}

/** As root, this would leave files that the server cannot use. */
function becomeOwnerOf(path: string): void {
  const { uid, gid } = statSync(path);
  if (process.getuid?.() !== 0 || uid === 0) return;
  process.setgid?.(gid);
  process.setuid?.(uid);
}

/** Returns a description of the result. */
export async function writeBack(translation: Translation, surroundings: Surroundings): Promise<string> {
  const { reporter } = surroundings;
  const volume = new Volume(translation.directory);
  if (!volume.isLoaded)
    throw invalid(
      `there is nothing to write back, because kvraft has not completed a start in ${volume.directory}; to choose another directory, add --dir`,
    );
  const redis = redisRunningIn(volume.directory);
  becomeOwnerOf(volume.volume);
  await lockDirectory(join(volume.volume, 'write-back'));
  const { names: recorded = translation.files, rdbVersion, isWriteBack } = volume.record;
  const names = { ...recorded, isAppendOnly: recorded.isAppendOnly || translation.files.isAppendOnly };
  const { files: before, changed, choices } = await volume.compare(names);
  if (changed.length > 0 && !translation.choices.includes(choices.kvraft))
    throw invalid(
      `Redis has changed ${changed.join(', ')} since kvraft last loaded or wrote its files, so they can be newer than kvraft's data. ` +
        `To replace them anyway, stop Redis and add --use-data ${choices.kvraft}`,
    );
  if (redis !== null && !translation.choices.includes(choices.kvraft))
    throw invalid(
      `Redis is running in ${volume.directory} as process ${redis}, and would overwrite the new files with its own data. ` +
        `Stop it first. If it uses other files, add --use-data ${choices.kvraft}`,
    );
  await using source = await openSource(volume, surroundings);
  return await volume.withTemporaryFiles(join('write-back', 'files'), async (staging) => {
    const { version } = await source.client.status();
    const options = { ...(rdbVersion !== undefined && { rdbVersion }), ...translation.rdb };
    const keys = await writeFiles(source.client, staging, names, options, reporter);
    const files = await fingerprintsOf(staging, names);
    // After a crash in between, neither the old files nor the new ones count as changed.
    volume.updateRecord({ files: [...before, ...files] });
    const archive = await install(volume, staging, names, isWriteBack && changed.length === 0);
    volume.updateRecord({ files, names, version, isWriteBack: true });
    if (!source.isRunning) volume.mark('unchanged');
    if (source.isRunning)
      reporter.warn('the server is still running, and these files will lack its later writes');
    const wrote = `wrote ${counted(keys, 'key')} to ${files.map(({ name }) => join(volume.directory, name)).join(' and ')}`;
    return archive === null ? wrote : `${wrote}\nthe replaced files are in ${archive}`;
  });
}
