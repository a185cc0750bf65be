import type { Command } from 'commander';
import { invalid, messageOf } from '../../common/errors.ts';
import { namesOutdatedServer } from '../../common/outdated-servers.ts';
import { programVersion } from '../../common/program-version.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { addClusterOptions } from '../program/options.ts';
import { absenceExitCode } from '../../operations/admin/status-rows.ts';
import { closingPorts, finishUpgrade, releaseLine, upgradeBlockers } from '../../operations/admin/upgrade.ts';
import { adminClientOf } from '../connection/admin.ts';
import { clientPortsOf } from '../connection/client-ports.ts';
import { connectBy } from '../connection/one-shot-session.ts';
import { redisOf } from '../../client/collections.ts';
import { listLibraries } from '../../migration/libraries.ts';
import { affectedLibraries, affectedUsers } from '../../operations/admin/affected-users.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import type { Reporter } from '../../common/reporter.ts';
import { protectedModeOfEnvironment } from '../../server/config/protected-mode.ts';

/** A cluster without a leader answers no read. */
const LIST_MS_MAX = 5_000;

interface UpgradeOptions extends ServerOptions, ChangeOptions {
  readonly check?: true;
  readonly finish?: true;
}

export function registerUpgrade(program: Command): void {
  addChangeOptions(
    addClusterOptions(
      withExitCodes(program.command('upgrade'), {
        ...basicExitCodes,
        1: 'the upgrade is blocked',
        4: 'no server responds, or --finish could not complete',
      }),
    ),
  )
    .summary('check or finish upgrade')
    .description(
      'check whether the cluster is ready for a rolling upgrade to this version, or complete an upgrade with --finish',
    )
    .option('--check', 'only check (the default)')
    .option('--finish', 'enable the new features; afterwards, servers cannot be downgraded')
    .action(async (options: UpgradeOptions, command: Command) => {
      if (options.check && options.finish) throw invalid('--check and --finish cannot be used together');
      await runChange(options, async (change) =>
        options.finish
          ? finishUpgrade(await adminClientOf(options), change)
          : check(command, change.reporter),
      );
    });
}

async function check(command: Command, reporter: Reporter): Promise<object> {
  try {
    return await checkCluster(command, reporter);
  } catch (error) {
    // Servers that are too old do not even report their members.
    const blocker = messageOf(error);
    if (!namesOutdatedServer(blocker)) throw error;
    reporter.info(`blocked: ${blocker}`);
    process.exitCode = exitCodes.failed;
    return { servers: [], blockers: [blocker], warnings: [] };
  }
}

async function checkCluster(command: Command, reporter: Reporter): Promise<object> {
  const options = command.opts<ServerOptions>();
  const admin = await adminClientOf(options);
  const { rows, monitors } = await admin.status();
  const servers = rows.flatMap((row) => (row.up ? { id: row.id, program: row.program } : []));
  for (const { id, program } of servers) reporter.info(`server ${id} runs kvraft ${program}`);
  for (const line of releaseLine(rows)) reporter.info(line);
  const closing = closingPorts(rows, {
    hosts: [...admin.members.servers, ...admin.members.monitors].map(({ hostname }) => hostname),
    secret: admin.secret,
    // Version 0.6.0 rejects the setting in a file, so only the variable can state the operator's choice.
    protectedMode: protectedModeOfEnvironment(process.env),
  });
  const warnings = await affectedUsers(rows, async () =>
    (admin.clientPorts ?? (await clientPortsOf(options))).accessPages(),
  );
  warnings.push(
    ...(await affectedLibraries(rows, async () => {
      const signal = AbortSignal.timeout(LIST_MS_MAX);
      await using client = await connectBy(command, signal);
      return await listLibraries(redisOf(client, signal).send);
    })),
  );
  for (const warning of warnings) reporter.info(`warning: ${warning}`);
  const blockers = [...upgradeBlockers(rows, monitors), ...closing];
  for (const blocker of blockers) reporter.info(`blocked: ${blocker}`);
  const isReached = servers.length > 0 || blockers.some(namesOutdatedServer);
  if (blockers.length > 0) process.exitCode = isReached ? exitCodes.failed : absenceExitCode(rows);
  else if (rows.every((row) => row.up && row.program === programVersion))
    reporter.info(`all servers run kvraft ${programVersion}`);
  else reporter.info(`ready: upgrade the servers to kvraft ${programVersion} one at a time`);
  return { servers, blockers, warnings };
}
