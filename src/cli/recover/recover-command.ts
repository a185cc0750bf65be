import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import type { KvraftError } from '../../common/errors.ts';
import { fatalText, type FatalRequest } from '../../common/fatal-request.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { readConfig, type ClusterConfig } from '../../server/config/config.ts';
import type { Environment } from '../../server/config/fields.ts';
import { isSecure, withCurrentMembers } from '../../server/members/cluster-record.ts';
import { localServer } from '../../operations/install/installation.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { joinedConfig } from '../../operations/serve/join.ts';
import { DEFAULT_CONFIG } from '../../operations/config/layout.ts';
import { configOption, parseServerId } from '../program/options.ts';
import { ownId } from '../../operations/config/own-id.ts';
import { checkBackup, type BackupOptions } from '../../operations/recover/backup-check.ts';
import { isAlone, objectionTo, type Survey } from '../../operations/recover/checks.ts';
import { confirm, recoveredText, refused, silentText } from '../../operations/recover/dialog.ts';
import { skipFatalRequests } from '../../operations/recover/skip-entry.ts';
import { takeSurvey, type Cluster } from '../../operations/recover/survey.ts';
import { withTarget, type Target } from '../../operations/recover/target.ts';

interface RecoverOptions extends BackupOptions {
  readonly config: string;
  readonly yes?: true;
  readonly dryRun?: true;
  readonly skipEntry?: true;
}

export function registerRecover(program: Command): void {
  withExitCodes(program.command('recover'), {
    ...basicExitCodes,
    2: 'invalid usage or configuration, or refused; nothing was changed',
    3: 'the data directory is damaged',
    4: 'the disk is full, or the server has stopped responding',
    5: 'the outcome is unknown; repeat the command',
  })
    .summary('recover a lost quorum')
    .description(
      'after a majority is permanently lost, make a surviving server the only member of a new cluster, ' +
        'which the others then join; writes that only the lost servers had are gone; ' +
        'with --skip-entry, do that without a request that crashes the servers',
    )
    .argument('[id]', 'ID of the surviving server (default: as for kvraft server)', parseServerId)
    .addOption(configOption())
    .option(
      '--skip-entry',
      'continue without the request that crashes the servers, and rebuild the other members',
    )
    .option(
      '--backup <location>',
      'continuous backup to compare with (default: the recorded one, if it is a directory of this machine)',
    )
    .option('--ignore-backup', 'recover although the continuous backup has newer writes')
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--dry-run', 'run the checks and show what may be lost, but do not recover')
    .action(async (given: number | undefined, options: RecoverOptions, command: Command) => {
      const { file, environment } = localServer(
        options.config,
        command.getOptionValueSource('config') === 'default',
      );
      const config = withCurrentMembers(configOf(given, file, environment));
      const cluster = { config, keys: await openClusterKeys(config) };
      const local = (): number => given ?? ownId('server', config.servers, environment);
      if (options.skipEntry) await skipFatalRequests(cluster, { ...options, given, local });
      else await withTarget(cluster, local(), (target) => recover(cluster, target, options));
    });
}

/** A server that joined without a configuration file uses the configuration that it received. */
function configOf(id: number | undefined, file: string, environment: Environment): ClusterConfig {
  const mayHaveJoined = id !== undefined && file === DEFAULT_CONFIG && !existsSync(file);
  return (mayHaveJoined ? joinedConfig(id, environment) : null) ?? readConfig(file, { environment });
}

async function recover(cluster: Cluster, target: Target, options: RecoverOptions): Promise<void> {
  const { survivor } = target;
  const id = serverOf(survivor.member);
  if (survivor.clusterId === '' || survivor.lastIndex === 0)
    throw refused(`server ${id} has no data: choose a server that has`);
  if (target.isInterrupted)
    console.log(`The recovery of server ${id} was interrupted, and must be finished.`);
  else if (target.fatalRequest !== undefined) throw cannotFinish(id, target.fatalRequest);
  else if (isAlone(survivor)) {
    console.log(`Server ${id} needs no recovery: it depends on no other server.`);
    return console.log(nextSteps(cluster, target));
  } else await approve(cluster, target, options);
  if (options.dryRun) return;
  const { recovered, attempt } = await target.attempt('keep');
  if (attempt?.failure != null) throw cannotFinish(id, attempt.failure);
  if (recovered === null)
    throw refused(
      `server ${id} died while it applied its log: repeat this command, which names the request if that happens again`,
    );
  console.log(recoveredText(id, recovered));
  console.log(nextSteps(cluster, target));
}

const cannotFinish = (id: number, request: FatalRequest): KvraftError =>
  refused(
    `server ${id} ${fatalText(request)}; give it more memory, or add --skip-entry to continue without that request`,
  );

/** Shows the consequences. Throws unless the checks pass and the operator agrees. */
async function approve(cluster: Cluster, target: Target, options: RecoverOptions): Promise<void> {
  const { yes, dryRun } = options;
  const check = async (): Promise<Survey> => {
    const survey = await takeSurvey(cluster, target.survivor, target.addresses);
    const objection = objectionTo(survey);
    if (objection !== null) throw refused(objection);
    return survey;
  };
  const survey = await check();
  const backup = await checkBackup(target.survivor, options);
  console.log(`Verifying the data of server ${serverOf(target.survivor.member)}.`);
  await target.verify();
  console.log(consequences(survey, backup));
  if (dryRun) return;
  if (!yes) await confirm();
  // Servers may have returned during the verification or the prompt.
  await check();
}

function consequences({ own, peers, silent }: Survey, backup: readonly string[]): string {
  const { member, clusterId, lastIndex, lastTerm, commitIndex, lastEntryAt, conf } = own;
  const id = serverOf(member);
  const time = lastEntryAt === null ? '' : `, written at about ${new Date(lastEntryAt).toISOString()}`;
  const others = peers.filter((peer) => peer.id !== id);
  const isLearner = conf.voters.length > 0 && !conf.voters.includes(member);
  return [
    `The log of server ${id} ends at entry ${lastIndex} of term ${lastTerm}${time}.`,
    ...(isLearner ? [`Server ${id} does not vote, so it may be far behind.`] : []),
    ...others.map(
      (peer) =>
        `Server ${peer.id} has ${peer.clusterId === clusterId ? 'no newer log' : 'no data of this cluster'}.`,
    ),
    ...silent.map(silentText),
    ...backup,
    '',
    `Recovery makes server ${id} the only member of a new cluster. It cannot be undone.`,
    `- All writes after entry ${lastIndex} are lost, even if they were acknowledged. So are later changes of users and tokens.`,
    ...(commitIndex < lastIndex
      ? [`- The entries after ${commitIndex} are kept, although their clients may have seen a timeout.`]
      : []),
    '- Leases, locks, watches and the key history end, and clients must connect again.',
    '',
  ].join('\n');
}

function nextSteps({ config }: Cluster, { survivor, isRunning }: Target): string {
  return [
    'Next:',
    ...(isRunning ? [] : [`- Start server ${serverOf(survivor.member)} as usual.`]),
    ...(config.engine === 'raft' ? [] : ['- Start every monitor once with --rebuild.']),
    ...(isSecure(config) && config.tls !== null
      ? [
          '- Start the other servers. One without data joins by itself. On one with its old data, run: sudo kvraft install --rebuild',
          '- For each machine that is lost, run: kvraft member replace <id> <host>',
        ]
      : ['- Start the other servers. If a server still has its old data, start it once with --rebuild.']),
  ].join('\n');
}
