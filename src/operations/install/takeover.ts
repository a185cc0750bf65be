/**
 * Replaces an earlier server with an installed one, on the same data. At any moment, at most one of the two directories lacks the
 * mark that keeps a server from opening it. Everything that can be done while the earlier server runs comes before its stop.
 */
import { chownSync, existsSync, lstatSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { replaceFile } from '../../base/replace-file.ts';
import { poll } from '../../base/retry.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { hasCode, messageOf } from '../../common/errors.ts';
import { MOVED_FILE } from '../../server/members/moved-data.ts';
import type { Reporter } from '../../common/reporter.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import type { Installation } from './installation.ts';
import { copyContents, deleteContents, renameContents } from './move-data.ts';
import { isSameFile } from './processes.ts';
import { runningServers, type LocalServer } from './running-servers.ts';
import { runSteps, type Step, type StepOptions } from './steps.ts';
import { becomesReady, failure, giveTo, outputOf, run, unitPath } from './system.ts';
import { TakeoverJournal } from './takeover-journal.ts';
import type { TakeoverPlan } from './takeover-plan.ts';
import { ownerOf, restartUnit, setupOf, setupSteps, START_MS_MAX } from './unit-setup.ts';

const STOP_MS_MAX = 120_000;
const POLL_MS = 20;
const MARK_MODE = 0o644;

export async function takeOver(
  installation: Installation,
  plan: TakeoverPlan,
  options: StepOptions,
  reporter: Reporter,
): Promise<void> {
  const journal = TakeoverJournal.of(installation, plan);
  await runSteps(
    [{ what: `take over the server in ${plan.from}`, run: () => journal.begin() }],
    options,
    reporter,
  );
  await complete(installation, journal, options, reporter);
}

/** Finishes what an interrupted command has begun. Returns false if there is none. */
export async function resumeTakeover(
  installation: Installation,
  options: StepOptions,
  reporter: Reporter,
): Promise<boolean> {
  const journal = TakeoverJournal.read(installation);
  if (journal === null) return false;
  const { isReturning } = journal.progress;
  reporter.info(`the takeover of ${journal.plan.from} was interrupted`);
  if (isReturning) {
    const outcome = await goBack(installation, journal, options, reporter);
    if (!options.dryRun) reporter.notice(outcome);
  } else await complete(installation, journal, options, reporter);
  return true;
}

async function complete(
  installation: Installation,
  journal: TakeoverJournal,
  options: StepOptions,
  reporter: Reporter,
): Promise<void> {
  try {
    if (journal.progress.phase !== 'started')
      await runSteps(forwardSteps(installation, journal), options, reporter);
  } catch (error) {
    if (options.dryRun) throw error;
    reporter.notice('the takeover has failed, and is being undone');
    const outcome = await goBack(installation, journal, options, reporter).catch((cause: unknown) => {
      throw failure(`${messageOf(error)}\nThe way back has failed too: ${messageOf(cause)}`);
    });
    throw failure(`${messageOf(error)}\n${outcome}`);
  }
  await runSteps(finalSteps(installation, journal), options, reporter);
}

/** Undoes a takeover, and describes the result. An earlier server that fails to start is no error, or the takeover could never end. */
async function goBack(
  installation: Installation,
  journal: TakeoverJournal,
  options: StepOptions,
  reporter: Reporter,
): Promise<string> {
  const { from, wasRunning } = journal.plan;
  let state = wasRunning ? ': if the earlier server has stopped, start it again' : '';
  const start = async (unit: string): Promise<void> => {
    // For a unit that notifies systemd, the command itself fails if the server does.
    const hasStarted = outputOf('systemctl', 'start', unit) !== null;
    state =
      hasStarted && (await becomesReady(unit, () => serverIn(from) !== undefined, START_MS_MAX))
        ? `, and ${unit} is started again`
        : `, but ${unit} has not started: see journalctl --unit ${unit}`;
  };
  await runSteps(returnSteps(installation, journal, start), options, reporter);
  return `Everything was put back${state}.`;
}

const serverIn = (directory: string): LocalServer | undefined =>
  runningServers().find(({ dataDirectory }) => isSameFile(dataDirectory, directory));

const mark = (directory: string, text: string): void =>
  replaceFile(join(directory, MOVED_FILE), `${text}\n`, MARK_MODE);

function unmark(directory: string): void {
  rmSync(join(directory, MOVED_FILE), { force: true });
  syncDirectory(directory);
}

const when = (condition: boolean, ...steps: readonly Step[]): readonly Step[] => (condition ? steps : []);

function forwardSteps(installation: Installation, journal: TakeoverJournal): Step[] {
  const { name } = installation;
  const { plan, progress } = journal;
  const { from, to, method, unit } = plan;
  const setup = setupOf(installation, plan.serverId, plan.files);
  const moves = method !== 'stay';
  const beforeMove: Step[] = [
    ...when(moves, {
      what: `create ${to}`,
      run() {
        nodeVfs.makeDirectory(to);
        mark(to, `the data has not arrived from ${from}: repeat kvraft install`);
      },
    }),
    ...when(method === 'copy', {
      what: `copy the data to ${to}, before the stop`,
      run: () => copyContents(from, to),
    }),
    ...setupSteps(setup, true).steps,
    ...when(moves, {
      what: `keep servers from starting in ${from}`,
      run: () =>
        mark(
          from,
          `kvraft install has moved this server's data to ${to}, where the unit ${name} runs it; if that command was interrupted, repeat it`,
        ),
    }),
    { what: `stop ${unit ?? 'the earlier server'}`, run: () => stopEarlier(journal) },
    ...when(moves, { what: `move the data to ${to}`, run: () => transfer(plan, from, to) }),
  ];
  return [
    ...when(progress.phase !== 'moved', ...beforeMove),
    {
      what: `give the data to the user ${name}`,
      run() {
        journal.record({ phase: 'moved' });
        // On a repeat, the unit can be running, and deleting files.
        run('systemctl', 'stop', name);
        giveTo(ownerOf(name), to);
        unmark(to);
      },
    },
    {
      what: `start ${name}`,
      async run() {
        await restartUnit(setup);
        journal.record({ phase: 'started' });
      },
    },
  ];
}

const transfer = ({ method }: TakeoverPlan, from: string, to: string): void =>
  (method === 'copy' ? copyContents : renameContents)(from, to);

async function stopEarlier(journal: TakeoverJournal): Promise<void> {
  const { from, unit, owner } = journal.plan;
  const running = serverIn(from);
  for (const each of new Set([unit ?? [], running?.unit ?? []].flat())) outputOf('systemctl', 'stop', each);
  if (running?.unit === null) process.kill(running.pid, 'SIGTERM');
  // The lock also shows a process that this one cannot see.
  const tryLock = () =>
    lockDirectory(from).catch((error: unknown) =>
      hasCode(error, 'DATA_LOCKED') ? false : Promise.reject(error),
    );
  const lock = await poll(tryLock, { delayMs: POLL_MS, timeoutMs: STOP_MS_MAX });
  if (lock === undefined) throw failure(`a process still uses ${from}: stop it, and repeat this command`);
  lock.release();
  journal.record({ phase: 'stopped' });
  giveTo(owner, from);
}

function finalSteps({ name }: Installation, journal: TakeoverJournal): Step[] {
  const { from, method, unit } = journal.plan;
  return [
    ...(unit === null || unit === `${name}.service`
      ? []
      : [{ what: `disable and mask ${unit}`, run: () => retire(unit) }]),
    ...when(method === 'copy', {
      what: `delete the outdated data in ${from}`,
      run: () => deleteContents(from),
    }),
    { what: 'finish the takeover', run: () => journal.end() },
  ];
}

function retire(unit: string): void {
  // Both fail for a transient unit, which no longer exists.
  for (const verb of ['stop', 'reset-failed']) outputOf('systemctl', verb, unit);
  const path = unitPath(unit);
  if (outputOf('readlink', path) === '/dev/null') return;
  outputOf('systemctl', 'disable', unit);
  if (lstatSync(path, { throwIfNoEntry: false })?.isFile() === true) renameSync(path, `${path}.old`);
  run('systemctl', 'mask', '--force', unit);
}

/** The new server may have voted or stored entries before it failed, so its data goes back, and never an earlier copy. */
function returnSteps(
  installation: Installation,
  journal: TakeoverJournal,
  start: (unit: string) => Promise<void>,
): Step[] {
  const { name, directory } = installation;
  const { plan } = journal;
  const { from, to, method, unit, owner, parentOwner } = plan;
  const moves = method !== 'stay';
  return [
    {
      what: `put the data back in ${from}`,
      run() {
        const { phase } = journal.progress;
        journal.record({ isReturning: true });
        if (phase === 'moved') {
          if (moves) mark(to, `the data is on its way back to ${from}: repeat kvraft install`);
          run('systemctl', 'stop', name);
        }
        if (moves && (phase === 'moved' || (phase === 'stopped' && method === 'rename')))
          transfer(plan, to, from);
        if (phase !== 'planned') {
          giveTo(owner, from);
          chownSync(dirname(from), parentOwner.uid, parentOwner.gid);
        }
        journal.record({ phase: 'planned' });
        if (moves) unmark(from);
      },
    },
    { what: `put ${directory} and the unit ${name} back`, run: () => journal.restoreFiles() },
    ...(unit === null ? [] : [{ what: `start ${unit}`, run: () => start(unit) }]),
    {
      what: 'abandon the takeover',
      run() {
        if (moves && existsSync(to)) {
          deleteContents(to);
          rmSync(to, { recursive: true });
        }
        journal.end();
      },
    },
  ];
}
