import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { readConfig, type ClusterConfig } from '../../server/config/config.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { joinedConfig } from '../serve/join.ts';
import { configOption, DEFAULT_CONFIG, parseServerId } from '../program/options.ts';
import { counted } from '../../base/counted.ts';
import { readAnswer } from '../terminal/read-answer.ts';
import { ownId } from '../serve/own-id.ts';
import { isAlone, objectionTo, type Survey } from './checks.ts';
import { takeSurvey, type Cluster } from './survey.ts';
import { withTarget, type Target } from './target.ts';

interface RecoverOptions {
  readonly config: string;
  readonly yes?: true;
  readonly dryRun?: true;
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
        'which the others then join; writes that only the lost servers had are gone',
    )
    .argument('[id]', 'ID of the surviving server (default: as for kvraft server)', parseServerId)
    .addOption(configOption())
    .option('-y, --yes', 'do not ask for confirmation')
    .option('--dry-run', 'run the checks and show what may be lost, but do not recover')
    .action(async (given: number | undefined, options: RecoverOptions) => {
      const config = configOf(given, options.config);
      const cluster = { config, keys: await openClusterKeys(config) };
      const id = given ?? ownId('server', config.servers);
      await withTarget(cluster, id, (target) => recover(cluster, target, options)).catch((error: unknown) => {
        throw isDamage(error) ? unrecoverable(id, error) : error;
      });
    });
}

/** A server that joined without a configuration file uses the configuration that it received. */
function configOf(id: number | undefined, file: string): ClusterConfig {
  const mayHaveJoined = id !== undefined && file === DEFAULT_CONFIG && !existsSync(file);
  return (
    (mayHaveJoined ? joinedConfig(id, process.env) : null) ?? readConfig(file, { environment: process.env })
  );
}

const refused = (reason: string): KvraftError =>
  new KvraftError('INVALID_ARGUMENT', `nothing was changed: ${reason}`);

/** Replaces the usual advice for damage, which needs a quorum. */
function unrecoverable(id: number, cause: KvraftError): KvraftError {
  const damage = cause.message.replace(/[:;] (restore it from|rebuild this server).*$/, '');
  const message =
    `server ${id} is damaged and cannot be recovered (${damage}): ` +
    'recover another survivor, or restore a backup; see docs/recovery.md#the-survivor-is-damaged';
  return new KvraftError(cause.code, message, { cause });
}

async function recover(cluster: Cluster, target: Target, options: RecoverOptions): Promise<void> {
  const { survivor } = target;
  const id = serverOf(survivor.member);
  if (survivor.clusterId === '' || survivor.lastIndex === 0)
    throw refused(`server ${id} has no data: choose a server that has`);
  if (target.isInterrupted)
    console.log(`The recovery of server ${id} was interrupted, and must be finished.`);
  else if (isAlone(survivor)) {
    console.log(`Server ${id} needs no recovery: it depends on no other server.`);
    return console.log(nextSteps(cluster, target));
  } else await approve(cluster, target, options);
  if (options.dryRun) return;
  const { clusterId, keys, version } = await target.recover();
  console.log(
    `Recovered server ${id} as cluster ${clusterId}, with ${counted(keys, 'key')}; new versions are above ${version}.`,
  );
  console.log(nextSteps(cluster, target));
}

/** Shows the consequences. Throws unless the checks pass and the operator agrees. */
async function approve(cluster: Cluster, target: Target, { yes, dryRun }: RecoverOptions): Promise<void> {
  const check = async (): Promise<Survey> => {
    const survey = await takeSurvey(cluster, target.survivor, target.addresses);
    const objection = objectionTo(survey);
    if (objection !== null) throw refused(objection);
    return survey;
  };
  const survey = await check();
  console.log(`Verifying the data of server ${serverOf(target.survivor.member)}.`);
  await target.verify();
  console.log(consequences(survey));
  if (dryRun) return;
  if (!yes) await confirm();
  // Servers may have returned during the verification or the prompt.
  await check();
}

async function confirm(): Promise<void> {
  if (!process.stdin.isTTY) throw refused('confirm with --yes, or run this command in a terminal');
  if ((await readAnswer('Type "recover" to continue: ')) !== 'recover')
    throw refused('the recovery was not confirmed');
}

function consequences({ own, peers, silent }: Survey): string {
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
    ...silent.map(
      (other) =>
        `Server ${other} does not respond. Make sure that it is lost or stopped, and not just unreachable.`,
    ),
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
    '- Start the other servers. If a server still has its old data, start it once with --rebuild.',
  ].join('\n');
}
