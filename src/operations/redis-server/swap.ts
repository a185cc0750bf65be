/** `kvraft install --redis`: makes the systemd unit of a Redis run `kvraft redis-server`, or else leaves it running Redis. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { orNull } from '../../base/or-null.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { claimUnit, runSteps, type Step, type StepOptions } from '../install/steps.ts';
import { becomesReady, failure, logOf, outputOf, run, userNamed } from '../install/system.ts';
import { checkProgram } from '../install/unit-program.ts';
import { refused } from '../refused.ts';
import { ConfiguredUsers } from './configured-users.ts';
import {
  argumentsIn,
  dropInText,
  findRedisUnit,
  isRunning,
  kvraftWords,
  type RedisUnit,
} from './redis-unit.ts';
import { acceptsConnections, checkRunningRedis } from './running-redis.ts';
import { isGuarded } from './start-guard.ts';
import { checkEnvironment, isRedisProcess, NOTIFIER } from './surroundings.ts';
import { translate, type Translation } from './translate.ts';
import { Volume } from './volume.ts';

export interface SwapOptions extends StepOptions {
  readonly skipUnsupported?: true;
}

const DROP_IN_MODE = 0o644;

export async function swapRedis(
  given: string | undefined,
  options: SwapOptions,
  reporter: Reporter,
): Promise<void> {
  await claimUnit('redis', options);
  const unit = findRedisUnit(given);
  const { name, properties, dropInFile } = unit;
  const words = kvraftWords(unit, options.skipUnsupported ? ['--skip-unsupported'] : []);
  const { translation, volume, users } = accepted(unit, words);
  const runsRedis = isRunning(unit) && isRedisProcess(properties['MainPID'] ?? '');
  const text = dropInText(words);
  const write: Step = {
    what: `write ${dropInFile}`,
    run() {
      mkdirSync(dirname(dropInFile), { recursive: true });
      replaceFile(dropInFile, text, DROP_IN_MODE);
      run('systemctl', 'daemon-reload');
    },
  };
  // A unit that already runs kvraft can name it by a path, whereas the drop-in looks it up.
  checkProgram(userNamed(properties['User'] || 'root'), unit.variables, [NOTIFIER]);
  if (properties['SubState'] === 'running' && !runsRedis) {
    const isCurrent = orNull(() => readFileSync(dropInFile, 'utf8')) === text;
    if (!isCurrent) await runSteps([write], options, reporter);
    return reporter.info(
      `${name} already runs kvraft${isCurrent ? '' : '; the drop-in applies from its next start'}`,
    );
  }
  if (runsRedis && volume.isLoaded && !volume.has('unchanged'))
    throw refused(
      `${volume.volume} has data from an earlier start of kvraft: to load that of the running Redis, first move it away`,
    );
  // Once kvraft has data of its own, Redis's files can be older.
  const canGoBack = runsRedis || !volume.isLoaded;
  const wasStarted = properties['ActiveState'] !== 'inactive' || existsSync(dropInFile);
  const checks = runsRedis ? await checkRunningRedis(translation, users, reporter) : [];
  await runSteps([...checks, write], options, reporter);
  // An interrupted command has left kvraft loading.
  const isLoading = isRunning(unit) && !runsRedis;
  try {
    const what = isLoading
      ? 'wait until kvraft has loaded the data'
      : `restart ${name}, and wait until kvraft has loaded the data`;
    await runSteps([{ what, run: () => start(name, translation, !isLoading, runsRedis) }], options, reporter);
  } catch (error) {
    if (!canGoBack) throw error;
    await runSteps(returnSteps(unit, translation, wasStarted), options, reporter);
    throw failure(`${messageOf(error)}\n${name} ${wasStarted ? 'runs Redis again' : 'is as it was'}.`);
  }
  if (!options.dryRun)
    reporter.info(
      `${name} runs kvraft, with its data in ${volume.volume}; journalctl --unit ${name} shows its log`,
    );
}

/** Reads the configuration as the server will. */
function accepted(unit: RedisUnit, words: readonly string[]) {
  const directory = /\/.*/.exec(unit.properties['WorkingDirectory'] ?? '')?.[0] ?? '/';
  try {
    const translation = translate(argumentsIn(unit, words), directory, unit.variables);
    const volume = new Volume(translation.directory);
    const users = new ConfiguredUsers(translation, volume);
    checkEnvironment(unit.variables, users.wasDefaultOpen);
    return { translation, volume, users };
  } catch (error) {
    throw error instanceof KvraftError ? refused(error.message) : error;
  }
}

/** systemctl returns once kvraft has reported that it is ready, or has exited. */
function start(unit: string, translation: Translation, restarts: boolean, runsRedis: boolean): void {
  const { directory, files } = translation;
  const savedAtMs = (): number | undefined =>
    statSync(join(directory, files.snapshot), { throwIfNoEntry: false })?.mtimeMs;
  const before = savedAtMs();
  // Unlike a stop and a start, this also brings back the units that require Redis.
  const hasStarted = outputOf('systemctl', restarts ? 'restart' : 'start', unit) !== null;
  // systemd kills a Redis whose last save fails or takes too long, and the restart still succeeds.
  if (runsRedis && !files.isAppendOnly && savedAtMs() === before)
    throw failure(
      `Redis has not saved at its stop, so its files may lack its latest writes. The log ends with:\n${logOf(unit)}`,
    );
  if (!hasStarted)
    throw failure(
      `kvraft has not started: correct the cause, and repeat this command. The log ends with:\n${logOf(unit)}`,
    );
}

const isActive = (unit: string): boolean => outputOf('systemctl', 'is-active', unit) !== null;

/** The running units that can stop with this one. */
const activeDependentsOf = (name: string): string[] =>
  (outputOf('systemctl', 'list-dependencies', '--reverse', '--all', '--plain', '--full', name) ?? '')
    .split(/\s+/)
    .filter((unit) => /\.\w+$/.test(unit) && isActive(unit));

const returnSteps = ({ name, dropInFile }: RedisUnit, translation: Translation, starts: boolean): Step[] => [
  {
    what: `remove ${dropInFile}, and go back to Redis`,
    async run() {
      rmSync(dropInFile);
      run('systemctl', 'daemon-reload');
      // Redis 6 would ignore the guard, so it must not start before the write-back.
      const dependents = activeDependentsOf(name);
      run('systemctl', 'stop', name);
      // kvraft was killed after its load, or its stop could not save.
      if (isGuarded(translation.directory, translation.files))
        run('kvraft', 'redis-server', '--dir', translation.directory, '--write-back');
      outputOf('systemctl', 'reset-failed', name);
      if (!starts) return;
      // Not every Redis notifies systemd.
      const isBack =
        outputOf('systemctl', 'start', name) !== null &&
        (await becomesReady(name, () => acceptsConnections(translation), Infinity));
      if (!isBack) throw failure(`neither kvraft nor Redis has started. The log ends with:\n${logOf(name)}`);
      // As in a restart, the failure of another unit is not Redis's.
      for (const unit of dependents) if (!isActive(unit)) outputOf('systemctl', 'start', unit);
    },
  },
];
