/** `--write-back`: replaces Redis's files with the keys that kvraft has, whether or not its server is running. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { defined } from '../../base/defined.ts';
import { orNull } from '../../base/or-null.ts';
import { parseAddress, type ServerAddress } from '../../client/address.ts';
import { hasCode, messageOf } from '../../common/errors.ts';
import { trimWord } from '../../common/input/words.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { Tls } from '../../common/tls/tls.ts';
import { addressText } from '../../replication/net/tcp-sockets.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import { serverAddress } from '../../server/config/addresses.ts';
import { readConfig } from '../../server/config/config.ts';
import type { SavedFiles, WriteBackRequest } from '../../server/protocols/redis/snapshots.ts';
import type { ServerIncarnation } from '../../server/runtime/setup.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { AdminLink } from '../admin/admin-link.ts';
import { PeerPort, serverPort } from '../admin/peer-port.ts';
import { REDIS_VOLUME } from '../config/layout.ts';
import { launch } from '../serve/launch.ts';
import { connectAsOwner } from '../serve/owner-client.ts';
import { SAVE_POLICIES } from './dump-writer.ts';
import { redisSource } from './own-server.ts';
import { saveFiles } from './save-files.ts';
import { OWN_TIMEOUT_MS } from './server-run.ts';
import type { FileNames } from './settings.ts';
import { isGuarded, OUTDATED, removeGuard } from './start-guard.ts';
import { replacedServerIn, saveReplaced, saveStoppedMember } from './stopped-save.ts';
import { redisRunningIn } from './surroundings.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';
import { Volume } from './volume.ts';

/** For the save of another member, which takes as long as its data needs. */
const MEMBER_TIMEOUT_MS = 3_600_000;

/** What the command provides. */
interface Surroundings {
  readonly reporter: Reporter;
  /** Finds the running server by its configuration file. */
  readonly locate: (
    file: string,
  ) => Promise<{ readonly server: string | ServerAddress; readonly tls: Tls | null }>;
  /** For the server that runs if there is none. */
  readonly incarnation: () => Promise<ServerIncarnation>;
}

async function askRunningServer(
  volume: Volume,
  request: WriteBackRequest,
  { locate }: Surroundings,
): Promise<SavedFiles> {
  const token = trimWord(readFileSync(volume.tokenFile, 'utf8'));
  const { server, tls } = await locate(volume.singleFile);
  using link = new AdminLink(parseAddress(server), tls, { token });
  const { summary, warnings } = await link.request('write-back', request).catch((cause: unknown) => {
    if (!hasCode(cause, 'UNREACHABLE')) throw cause;
    throw invalid(
      "the server is running, but cannot be reached from here: stop it, or run this command in the server's container",
    );
  });
  return {
    summary,
    warnings: [...warnings, 'the server is still running, and these files will lack its later writes'],
  };
}

/** Redis then starts in the directory of each member, whichever of them becomes its primary. */
async function askOtherMembers(volume: Volume, request: WriteBackRequest, reporter: Reporter): Promise<void> {
  const config = readConfig(volume.singleFile);
  const keys = await openClusterKeys(config);
  const [own] = await Promise.all(config.servers.map((server) => serverPort(server, keys).status()));
  // A field without a value would arrive as null.
  const formats = defined({ ...request, originVersion: volume.record.rdbVersion });
  const asked = { ...formats, isAppendOnly: request.isAppendOnly, choices: [] };
  const ask = async (port: PeerPort): Promise<string> => {
    if (!(await port.status()).up) throw invalid('it does not respond');
    const { summary, failure } = (await port.ask('redis-write-back', asked, MEMBER_TIMEOUT_MS)) ?? {};
    if (summary === undefined) throw invalid(failure ?? 'it is starting, or is of an earlier version');
    return summary;
  };
  await Promise.all(
    (own?.up === true ? (own.places ?? []) : []).map(async ({ id, at }) => {
      if (at === null || id === volume.member.serverId) return;
      const port = new PeerPort(id, serverAddress({ hostname: at.host, logPort: at.logPort }, keys));
      const name = `the server at ${addressText(port.address)}`;
      await ask(port).then(
        (summary) => reporter.notice(`${name} ${summary}`),
        (error: unknown) =>
          reporter.warn(
            `${name} has not written its files (${messageOf(error)}): run this command there too`,
          ),
      );
    }),
  );
}

/** Runs a server that has no Redis port. */
async function saveOffline(
  volume: Volume,
  request: WriteBackRequest & { readonly names: FileNames },
  incarnation: ServerIncarnation,
): Promise<SavedFiles> {
  const source = await redisSource(volume, { whyClosed: () => 'a write-back is running' });
  const server = await launch(source, incarnation);
  try {
    // Replaying a long log can take more time than opening a dump allows.
    const client = await connectAsOwner(server, OWN_TIMEOUT_MS);
    await client.status().finally(() => client.close());
    const host = server.redisHost();
    const saved = await saveFiles(volume, {
      ...request,
      host,
      openDump: (format) => host.openDump(format, false),
      policy: SAVE_POLICIES.offline,
    });
    volume.mark('unchanged');
    return saved;
  } finally {
    await server.stop();
  }
}

/** As root, this would leave files that the server cannot use. */
function becomeOwnerOf(path: string): void {
  const { uid, gid } = statSync(path);
  if (process.getuid?.() !== 0 || uid === 0) return;
  process.setgid?.(gid);
  process.setuid?.(uid);
}

/** Takes the lock if it is free. */
const isLocked = (volume: string): Promise<boolean> =>
  lockDirectory(volume).then(
    () => false,
    (error: unknown) => hasCode(error, 'DATA_LOCKED') || Promise.reject(error),
  );

/** For when kvraft's data is gone, damaged or unwanted. */
async function allowOutdated({ directory, files }: Translation): Promise<string> {
  const path = join(directory, REDIS_VOLUME);
  if (existsSync(path)) {
    becomeOwnerOf(path);
    if (await isLocked(path)) throw invalid(`kvraft is running in ${directory}: stop it first`);
  }
  const volume = orNull(() => new Volume(directory));
  const names = volume?.record.names;
  removeGuard(directory, names ?? files, names === undefined ? null : volume);
  return `wrote nothing: Redis now starts on the files in ${directory}, which can lack acknowledged writes`;
}

/** Returns a description of the result. */
export async function writeBack(translation: Translation, surroundings: Surroundings): Promise<string> {
  if (translation.choices.includes(OUTDATED)) return allowOutdated(translation);
  const replaced = replacedServerIn(translation.directory);
  if (replaced !== null) {
    becomeOwnerOf(translation.directory);
    return saveReplaced(translation, replaced, await surroundings.incarnation());
  }
  const volume = new Volume(translation.directory);
  if (!volume.isLoaded || volume.member.stage === 'joining')
    throw invalid(
      `there is nothing to write back, because kvraft has not completed a start in ${volume.directory}; to choose another directory, add --dir` +
        (isGuarded(volume.directory, translation.files)
          ? `. To let Redis start on its present files, add --use-data ${OUTDATED}`
          : ''),
    );
  const redis = redisRunningIn(volume.directory);
  becomeOwnerOf(volume.volume);
  const { files, choices, rdb } = translation;
  const { names: recorded = files } = volume.record;
  const isAppendOnly = recorded.isAppendOnly || files.isAppendOnly;
  const choice = redis === null ? null : (await volume.compare(recorded)).choices.kvraft;
  if (choice !== null && !choices.includes(choice))
    throw invalid(
      `Redis is running in ${volume.directory} as process ${redis}, and would overwrite the new files with its own data. ` +
        `Stop it first. If it uses other files, add --use-data ${choice}`,
    );
  const request = { ...rdb, isAppendOnly, choices };
  const saveStopped = volume.member.stage === 'member' ? saveStoppedMember : saveOffline;
  const isRunning = await isLocked(volume.volume);
  const { summary, warnings } = isRunning
    ? await askRunningServer(volume, request, surroundings)
    : await saveStopped(
        volume,
        { ...request, names: { ...recorded, isAppendOnly } },
        await surroundings.incarnation(),
      );
  if (!isRunning) removeGuard(volume.directory, recorded, volume);
  const asksOthers = isRunning && volume.member.stage === 'member' && isGuarded(volume.directory, recorded);
  if (asksOthers) await askOtherMembers(volume, request, surroundings.reporter);
  for (const warning of warnings) surroundings.reporter.warn(warning);
  if (volume.member.met !== undefined && !asksOthers)
    surroundings.reporter.warn(
      "as a replica, Redis replaces these files with its primary's data: run this command for the server that Redis will start as the primary",
    );
  return summary;
}
