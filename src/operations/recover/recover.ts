/** Makes a survivor the only member of a new cluster. See docs/adr/0047-recovery-in-place.md. */
import type { KvraftError } from '../../common/errors.ts';
import { fatalText, type FatalRequest } from '../../common/fatal-request.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { isSecure } from '../../server/members/cluster-record.ts';
import { assignsVotes } from '../../server/status/member-status.ts';
import { refused } from '../refused.ts';
import { checkBackup, type BackupOptions } from './backup-check.ts';
import { isAlone, objectionTo, type Survey } from './checks.ts';
import { silentText, takeSurvey, type Cluster } from './survey.ts';
import { recoveredText, type Recovery, type Target } from './target.ts';

export async function recover(recovery: Recovery, target: Target, options: BackupOptions): Promise<void> {
  const { reporter } = recovery;
  const { survivor } = target;
  const id = serverOf(survivor.member);
  if (survivor.clusterId === '' || survivor.lastIndex === 0)
    throw refused(`server ${id} has no data: choose a server that has`);
  if (target.isInterrupted)
    reporter.info(`The recovery of server ${id} was interrupted, and must be finished.`);
  else if (target.fatalRequest !== undefined) throw cannotFinish(id, target.fatalRequest);
  else if (isAlone(survivor)) {
    reporter.info(`Server ${id} needs no recovery: it depends on no other server.`);
    return reporter.info(
      survivor.version === 0
        ? 'It has never had a key. If it has lost its data, recover a server that still has it.'
        : nextSteps(recovery, target),
    );
  } else await approve(recovery, target, options);
  if (recovery.isDryRun) return;
  const { recovered, attempt } = await target.attempt('keep');
  if (attempt?.failure != null) throw cannotFinish(id, attempt.failure);
  if (recovered === null)
    throw refused(
      `server ${id} died while it applied its log: repeat this command, which names the request if that happens again`,
    );
  reporter.info(recoveredText(id, recovered));
  reporter.info(nextSteps(recovery, target));
}

const cannotFinish = (id: number, request: FatalRequest): KvraftError =>
  refused(
    `server ${id} ${fatalText(request)}; give it more memory, or add --skip-entry to continue without that request`,
  );

/** Shows the consequences. Throws unless the checks pass and the operator agrees. */
async function approve(recovery: Recovery, target: Target, options: BackupOptions): Promise<void> {
  const { reporter } = recovery;
  const check = async (): Promise<Survey> => {
    const survey = await takeSurvey(recovery, target.survivor, target.addresses);
    const objection = objectionTo(survey);
    if (objection !== null) throw refused(objection);
    return survey;
  };
  const survey = await check();
  const backup = await checkBackup(target.survivor, options);
  reporter.info(`Verifying the data of server ${serverOf(target.survivor.member)}.`);
  await target.verify();
  reporter.info(consequences(survey, backup));
  if (recovery.isDryRun) return;
  await recovery.confirm();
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

function nextSteps({ config }: Cluster, { survivor, isRunning, addresses }: Target): string {
  return [
    'Next:',
    ...(isRunning ? [] : [`- Start server ${serverOf(survivor.member)} as usual.`]),
    ...(config.engine === 'raft' ? [] : ['- Start every monitor once with --rebuild.']),
    ...(isSecure(config) && config.tls !== null
      ? [
          '- Start the other servers. One without data joins by itself. On one with its old data, run: sudo kvraft install --rebuild',
          '- For each machine that is lost, run: kvraft member replace <id> <host>',
        ]
      : assignsVotes({ places: addresses })
        ? [
            '- Start the other servers. They join by themselves, unless they have later writes: kvraft status there then says what to do.',
          ]
        : ['- Start the other servers. If a server still has its old data, start it once with --rebuild.']),
  ].join('\n');
}
