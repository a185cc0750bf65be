import type { Command } from 'commander';
import { RELEASE, versionFor } from '../../common/releases.ts';
import { KvraftError } from '../../common/errors.ts';
import { monitorAddress } from '../../server/config/addresses.ts';
import { askToFinish, type FinishResponse } from '../../server/peers/admin-client.ts';
import { programVersion } from '../../common/program-version.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import {
  administer,
  findMembers,
  reachPeerPorts,
  type FoundMembers,
} from '../../operations/admin/members.ts';
import { addClusterOptions } from '../program/options.ts';
import {
  absenceExitCode,
  leaderOf,
  type MonitorRow,
  type StatusRow,
} from '../../operations/admin/status-rows.ts';
import {
  outdatedLeader,
  programOf,
  releaseLine,
  upgradeBlockers,
} from '../../operations/admin/upgrade-check.ts';

interface UpgradeOptions extends ServerOptions {
  readonly check?: true;
  readonly finish?: true;
}

export function registerUpgrade(program: Command): void {
  addClusterOptions(
    withExitCodes(program.command('upgrade'), {
      ...basicExitCodes,
      1: 'the upgrade is blocked',
      4: 'no server responds, or --finish could not complete',
    }),
  )
    .summary('check or finish upgrade')
    .description(
      'check whether the cluster is ready for a rolling upgrade to this version, or complete an upgrade with --finish',
    )
    .option('--check', 'only check (the default)')
    .option('--finish', 'enable the new features; afterwards, servers cannot be downgraded')
    .action(async (options: UpgradeOptions) => {
      if (options.check && options.finish)
        throw new KvraftError('INVALID_ARGUMENT', '--check and --finish cannot be used together');
      const members = await findMembers(options);
      if (options.finish) {
        const { monitors } = members;
        const status = await members.ask();
        const leader = leaderOf(status.rows);
        if (leader?.up === true && leader.program === undefined) {
          const message = `the leader runs kvraft ${programOf(leader)}, which is too old to finish an upgrade: first upgrade all servers to ${versionFor(RELEASE)}`;
          throw new KvraftError('UNSUPPORTED_VERSION', message);
        }
        // The monitors of the primary-backup engine form a separate cluster.
        if (monitors.length > 0) await finish('the monitor cluster', members, status.monitors);
        return finish('the cluster', members, status.rows);
      }
      const { rows, monitors } = await members.ask();
      for (const row of rows) if (row.up) console.log(`server ${row.id} runs kvraft ${programOf(row)}`);
      for (const line of releaseLine(rows)) console.log(line);
      const blockers = upgradeBlockers(rows, monitors);
      if (blockers.length === 0) {
        const next = rows.every((row) => row.up && row.program === programVersion)
          ? `all servers run kvraft ${programVersion}`
          : `ready: upgrade the servers to kvraft ${programVersion} one at a time`;
        return console.log(next);
      }
      for (const blocker of blockers) console.log(`blocked: ${blocker}`);
      process.exitCode = rows.some(({ up }) => up) ? exitCodes.failed : absenceExitCode(rows);
    });
}

async function finish(
  what: 'the cluster' | 'the monitor cluster',
  members: FoundMembers,
  rows: readonly (StatusRow | MonitorRow)[],
): Promise<void> {
  const ofMonitors = what === 'the monitor cluster';
  const response = await administer(
    members,
    (admin) => admin.ask<FinishResponse | null>('cluster-finish-upgrade', { ofMonitors }),
    async () => {
      const { addresses } = await reachPeerPorts(members);
      return askToFinish(
        ofMonitors ? members.monitors.map((monitor) => monitorAddress(monitor, members)) : addresses,
      );
    },
  );
  if (response === null) {
    const message = `no leader of ${what} can finish the upgrade: all servers must be running kvraft ${versionFor(RELEASE)} or newer`;
    throw new KvraftError('UNREACHABLE', message, { retryable: true });
  }
  const waiting = response.waiting || outdatedLeader(response.release, rows);
  if (waiting !== '') {
    const message = `${what} version is still ${response.release}: waiting for ${waiting}`;
    throw new KvraftError('TIMEOUT', message, { retryable: true });
  }
  console.log(`${what} version is ${response.release}: the upgrade is finished`);
}
