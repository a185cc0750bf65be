/** Writes dumps from the data of a member that is not running. */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { counted } from '../../base/counted.ts';
import { MemoryAccount } from '../../common/memory-account.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { parseConfig, readConfig } from '../../server/config/config.ts';
import { plainServers } from '../../server/config/plain-config.ts';
import type { SavedFiles, WriteBackRequest } from '../../server/protocols/redis/snapshots.ts';
import { applyWholeLog, describeStopped, withStoppedMember } from '../../server/recovery/stopped-member.ts';
import { dataSetup, type DataOwner } from '../../server/runtime/data-setup.ts';
import type { ServerIncarnation } from '../../server/runtime/setup.ts';
import { StateDump } from '../../state/backup/dump.ts';
import { SAVE_POLICIES, writeDump } from './dump-writer.ts';
import { saveFiles, type SaveJob } from './save-files.ts';
import type { FileNames } from './settings.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';
import { REPLACED, type Volume } from './volume.ts';

type StoppedJob = Pick<SaveJob, 'host' | 'policy' | 'openDump'>;

/**
 * A member cannot start without the others. Like `kvraft recover`, this applies its whole log, because a leader acknowledges a write
 * before its followers learn that it is committed. It does so in memory, so the server can still return to its cluster.
 */
function withStoppedData<Result>(
  owner: DataOwner,
  use: (job: StoppedJob, log: ReturnType<typeof describeStopped>) => Promise<Result>,
): Promise<Result> {
  return withStoppedMember(dataSetup(owner), 'raft', async (server) => {
    const { store } = server;
    const log = describeStopped(server);
    await applyWholeLog(server);
    const job: StoppedJob = {
      policy: SAVE_POLICIES.offline,
      host: {
        disk: () => ({ freeBytes: store.files.freeBytes?.() ?? Infinity, reserveBytes: 0, stateBytes: 0 }),
        traffic: () => 0,
      },
      async openDump(format) {
        const state = store.holdAppliedState();
        return new StateDump(state, state.position.stampMs, Date.now(), format, new MemoryAccount());
      },
    };
    return use(job, log);
  });
}

/** The id of the server that has moved its data to this directory, or null for any other directory. */
export function replacedServerIn(directory: string): number | null {
  const names = basename(dirname(directory)) === REPLACED ? readdirSync(directory) : [];
  const [id] = names.flatMap((name) => /^server-(\d+)$/.exec(name)?.[1] ?? []);
  return id === undefined ? null : Number(id);
}

/** Writes a snapshot beside such data. */
export async function saveReplaced(
  { directory, files, rdb }: Translation,
  serverId: number,
  incarnation: ServerIncarnation,
): Promise<string> {
  const servers = plainServers(['localhost']).map((server) => ({ ...server, Id: serverId }));
  const config = parseConfig(JSON.stringify({ path: directory, servers }), 'the replaced data');
  const path = join(directory, files.snapshot);
  if (existsSync(path))
    throw invalid(`${path} exists already: use it, or choose another name with --dbfilename`);
  const partial = `${path}.partial`;
  return withStoppedData({ ...incarnation, config, serverId }, async (job) => {
    const dump = await job.openDump(rdb);
    rmSync(partial, { force: true });
    await writeDump(dump, [partial], 0, job).finally(() => dump.close());
    nodeVfs.rename(partial, path);
    return `wrote ${counted(dump.totals.keys, 'key')} to ${path}`;
  });
}

export async function saveStoppedMember(
  volume: Volume,
  request: WriteBackRequest & { readonly names: FileNames },
  incarnation: ServerIncarnation,
): Promise<SavedFiles> {
  const { serverId } = volume.member;
  const owner = { ...incarnation, config: readConfig(volume.singleFile), serverId };
  return withStoppedData(owner, async (job, { lastIndex, lastTerm, conf }) => {
    const { summary, warnings } = await saveFiles(volume, { ...request, ...job });
    // The cluster can still replace the last entries with others of the same versions.
    volume.updateRecord({ version: null });
    volume.mark('unchanged');
    if ([...conf.voters, ...conf.votersOutgoing].every((voter) => serverOf(voter) === serverId))
      return { summary, warnings };
    const doubt =
      `this server's log ends in term ${lastTerm} at index ${lastIndex}, and lacks any writes that the others have accepted while it was down or cut off. ` +
      'To include those, start all servers, and repeat this command while they run';
    return { summary, warnings: [...warnings, doubt] };
  });
}
