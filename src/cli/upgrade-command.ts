import type { Command } from 'commander';
import { RELEASE, versionFor } from '../base/releases.ts';
import { KvraftError } from '../base/errors.ts';
import { monitorAddress } from '../server/addresses.ts';
import { askToFinish } from '../server/admin/client.ts';
import { programVersion } from '../server/program-version.ts';
import type { Address } from '../net/tcp-sockets.ts';
import type { ServerOptions } from './client/servers.ts';
import { exitCodes } from './exit-codes.ts';
import { findMembers } from './members.ts';
import { addClusterOptions } from './options.ts';
import type { MonitorRow, StatusRow } from './status-rows.ts';
import { outdatedLeader, programOf, releaseLine, upgradeFaults } from './upgrade-check.ts';

interface UpgradeOptions extends ServerOptions {
  readonly check?: true;
  readonly finish?: true;
}

const FINISH_MS_MAX = 15_000;

export function registerUpgrade(program: Command): void {
  addClusterOptions(program.command('upgrade'))
    .description(
      'say whether the servers can be replaced by this version one by one; with --finish, complete an upgrade',
    )
    .option(
      '--check',
      'only look, which is also what happens without an option; exit code 1 when something is in the way',
    )
    .option('--finish', 'use what is new from now on: no server can go back to an older version then')
    .action(async (options: UpgradeOptions) => {
      if (options.check && options.finish)
        throw new KvraftError('INVALID_ARGUMENT', '--check only looks, and --finish acts: take one of them');
      const members = await findMembers(options);
      if (options.finish) {
        const { monitors } = members;
        const status = await members.ask();
        // The monitors of the engine primary-backup are a cluster of their own.
        if (monitors.length > 0)
          await finish(
            'the monitors',
            monitors.map((monitor) => monitorAddress(monitor, members)),
            status.monitors,
          );
        return finish('the cluster', members.locate(status.rows), status.rows);
      }
      const { rows, monitors } = await members.ask();
      for (const row of rows) if (row.up) console.log(`server ${row.id} runs kvraft ${programOf(row)}`);
      for (const line of releaseLine(rows)) console.log(line);
      const faults = upgradeFaults(rows, monitors);
      if (faults.length === 0) {
        const next = rows.every((row) => row.up && row.program === programVersion)
          ? `all servers run kvraft ${programVersion}`
          : `ready: replace kvraft by ${programVersion} on one server after the other`;
        return console.log(next);
      }
      for (const fault of faults) console.log(`in the way: ${fault}`);
      process.exitCode = rows.some(({ up }) => up) ? exitCodes.failed : exitCodes.unreachable;
    });
}

async function finish(
  what: string,
  members: readonly Address[],
  rows: readonly (StatusRow | MonitorRow)[],
): Promise<void> {
  const response = await askToFinish(members, FINISH_MS_MAX);
  if (response === null) {
    const message = `no leader of ${what} answers that can do it: all servers must run, with kvraft ${versionFor(RELEASE)} or newer`;
    throw new KvraftError('UNREACHABLE', message, { retryable: true });
  }
  const waiting = response.waiting || outdatedLeader(response.release, rows);
  if (waiting !== '') {
    const message = `${what} still stands at release ${response.release}: it waits for ${waiting}`;
    throw new KvraftError('TIMEOUT', message, { retryable: true });
  }
  console.log(`${what} stands at release ${response.release}: the upgrade is finished`);
}
