/** `kvraft recover --skip-entry`. See docs/adr/0068-fatal-requests.md. */
import { entryIndexOf, fatalText, skipReportLines, type SkipReport } from '../../common/fatal-request.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { withoutSuperseded } from '../../server/recovery/superseded.ts';
import type { Reporter } from '../../common/reporter.ts';
import { refused } from '../refused.ts';
import { bestForSkip, objectionToSkip, type Peer, type Survey } from './checks.ts';
import { rebuildOthers } from './rebuild-others.ts';
import { askPeers, silentText, takeSurvey } from './survey.ts';
import { recoveredText, withTarget, type Recovery, type Target } from './target.ts';

/** A further request that throws takes one more trial, and one that kills the server takes two. */
const TRIALS_MAX = 200;
const DEATHS_MAX = 20;

/** Recovers the server `given`, or else the best one that is running, or else the `local` one. */
export async function skipFatalRequests(
  recovery: Recovery,
  given: number | undefined,
  local: () => number,
): Promise<void> {
  const { reporter } = recovery;
  const [first] = await askPeers(recovery, []);
  const running = withoutSuperseded(await askPeers(recovery, first?.places ?? [])).filter(
    ({ clusterId }) => clusterId !== '',
  );
  const hasStopped = running.some(({ integrity }) => integrity.fatalRequest !== undefined);
  const recovered = hasStopped
    ? undefined
    : running.find(({ survivor }) => survivor?.skippedIn !== undefined);
  if (recovered !== undefined) {
    reporter.info(`Server ${recovered.id} has already been recovered.`);
    if (!recovery.isDryRun)
      await rebuildOthers(recovery, recovered.survivor?.skippedIn ?? '', recovered.places);
    return;
  }
  const serving = running.find(({ isServing }) => isServing);
  if (serving !== undefined)
    throw refused(
      `server ${serving.id} has applied the whole log, so no request needs to be skipped: see kvraft status`,
    );
  const id = given ?? bestForSkip(ofStoppedCluster(running))?.id ?? local();
  const target = await withTarget(recovery, id, async (each) => ((await skip(recovery, each)) ? each : null));
  if (target?.isRunning === true) await rebuildOthers(recovery, target.survivor.clusterId, target.addresses);
  else if (target !== null)
    reporter.info(`Next: start server ${id} and the other members, and repeat this command to rebuild them.`);
}

function ofStoppedCluster(running: readonly Peer[]): Peer[] {
  const stopped = running.find(({ integrity }) => integrity.fatalRequest !== undefined) ?? running[0];
  return running.filter(({ clusterId }) => clusterId === stopped?.clusterId);
}

/** Returns whether the server was recovered. */
async function skip(recovery: Recovery, target: Target): Promise<boolean> {
  const { reporter } = recovery;
  const id = serverOf(target.survivor.member);
  if (target.survivor.clusterId === '' || target.survivor.lastIndex === 0)
    throw refused(`server ${id} has no data: choose a server that has`);
  reporter.info(`Trying the log of server ${id} without its fatal requests.`);
  const report = await tryUntilComplete(target, id, reporter);
  const [first] = report.skipped;
  if (first === undefined)
    throw refused(
      `server ${id} can apply its whole log, so no request needs to be skipped: start the servers that are down, or omit --skip-entry if they are lost`,
    );
  const check = async (): Promise<Survey> => {
    const survey = await takeSurvey(recovery, target.survivor, target.addresses);
    const own = survey.peers.find((peer) => peer.id === id)?.survivor ?? survey.own;
    const objection = objectionToSkip({ ...survey, own }, entryIndexOf(first.position));
    if (objection !== null && !target.isInterrupted) throw refused(objection);
    return survey;
  };
  const survey = await check();
  reporter.info(`Verifying the data of server ${id}.`);
  await target.verify();
  reporter.info(consequences(survey, report));
  if (recovery.isDryRun) return false;
  await recovery.confirm();
  // Servers may have returned during the verification or the prompt.
  await check();
  const { recovered, attempt } = await target.attempt('skip');
  if (recovered === null)
    throw refused(`the log or the memory of server ${id} has changed since the trial: repeat this command`);
  const lines = attempt === null ? [] : skipReportLines(attempt);
  if (lines.length > 0 && lines.join() !== skipReportLines(report).join())
    reporter.info(['The log has grown since the trial.', ...lines].join('\n'));
  reporter.info(recoveredText(id, recovered));
  return true;
}

/** A trial that fails adds to the fatal requests that the server knows, so the next one gets further. */
async function tryUntilComplete(target: Target, id: number, reporter: Reporter): Promise<SkipReport> {
  for (let trials = 1, deaths = 0; trials <= TRIALS_MAX && deaths < DEATHS_MAX; trials++) {
    const { attempt } = await target.attempt('trial');
    if (attempt === null) {
      deaths++;
      reporter.info(`Server ${id} has died during the trial, and has been restarted.`);
      continue;
    }
    const { failure, skipped } = attempt;
    if (failure === null) return attempt;
    if (skipped.some(({ position }) => position === failure.position))
      throw refused(
        `even when it skips that request, server ${id} ${fatalText(failure)}; this needs a fixed version, or a backup`,
      );
    reporter.info(`Server ${id} ${fatalText(failure)}.`);
  }
  throw refused(
    `server ${id} keeps failing on further requests: give it more memory, or repeat this command to continue`,
  );
}

function consequences({ own, silent }: Survey, report: SkipReport): string {
  return [
    ...skipReportLines(report),
    ...silent.map(silentText),
    '',
    `Server ${serverOf(own.member)} starts a new cluster without the skipped requests, and the other members copy its data. This cannot be undone.`,
    ...(silent.length === 0
      ? []
      : [
          `- A server that does not respond may have acknowledged these requests, and writes after entry ${own.lastIndex}, which are lost.`,
        ]),
    '- Leases, locks, watches and the key history end, and clients must connect again.',
    '',
  ].join('\n');
}
