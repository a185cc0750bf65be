import { MemoryAccount } from '../../common/memory-account.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { readConfig } from '../../server/config/config.ts';
import type { SavedFiles, WriteBackRequest } from '../../server/protocols/redis/snapshots.ts';
import { applyWholeLog, describeStopped, withStoppedMember } from '../../server/recovery/stopped-member.ts';
import { dataSetup } from '../../server/runtime/data-setup.ts';
import type { ServerIncarnation } from '../../server/runtime/setup.ts';
import { StateDump } from '../../state/backup/dump.ts';
import { SAVE_POLICIES } from './dump-writer.ts';
import { saveFiles } from './save-files.ts';
import type { FileNames } from './settings.ts';
import type { Volume } from './volume.ts';

/**
 * A member cannot start without the others. Like `kvraft recover`, this applies its whole log, because a leader acknowledges a write
 * before its followers learn that it is committed. It does so in memory, so the server can still return to its cluster.
 */
export async function saveStoppedMember(
  volume: Volume,
  request: WriteBackRequest & { readonly names: FileNames },
  incarnation: ServerIncarnation,
): Promise<SavedFiles> {
  const { serverId } = volume.member;
  const setup = dataSetup({ ...incarnation, config: readConfig(volume.singleFile), serverId });
  return withStoppedMember(setup, 'raft', async (server) => {
    const { store } = server;
    const { lastIndex, lastTerm, conf } = describeStopped(server);
    await applyWholeLog(server);
    const { summary, warnings } = await saveFiles(volume, {
      ...request,
      policy: SAVE_POLICIES.offline,
      host: {
        disk: () => ({ freeBytes: store.files.freeBytes?.() ?? Infinity, reserveBytes: 0, stateBytes: 0 }),
        traffic: () => 0,
      },
      async openDump(format) {
        const state = store.holdAppliedState();
        return new StateDump(state, state.position.stampMs, Date.now(), format, new MemoryAccount());
      },
    });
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
