import type { Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { programVersion } from '../../common/program-version.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { addClusterOptions } from '../program/options.ts';
import { absenceExitCode } from '../../operations/admin/status-rows.ts';
import { finishUpgrade, programOf, releaseLine, upgradeBlockers } from '../../operations/admin/upgrade.ts';
import { adminClientOf } from '../connection/admin.ts';
import { stdoutReporter } from '../terminal/stdout-reporter.ts';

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
      if (options.check && options.finish) throw invalid('--check and --finish cannot be used together');
      const admin = await adminClientOf(options);
      if (options.finish) return finishUpgrade(admin, stdoutReporter);
      const { rows, monitors } = await admin.status();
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
