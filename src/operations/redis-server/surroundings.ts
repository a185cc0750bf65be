/** What surrounds the server: its environment, its supervisor, and a Redis that has not stopped. */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { Logger } from '../../base/logger.ts';
import { orNull } from '../../base/or-null.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { messageOf } from '../../common/errors.ts';
import { trimWord } from '../../common/input/words.ts';
import type { Environment } from '../../server/config/fields.ts';
import { failure, propertiesOf } from '../install/system.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';

/** `kvraft server` takes its password from these in its image. */
const PASSWORD_VARIABLES = ['KVRAFT_PASSWORD', 'KVRAFT_PASSWORD_FILE'];

/** Throws if the environment expects a password that the server would not require. */
export function checkEnvironment(environment: Environment, isOpen: boolean): void {
  const variable = PASSWORD_VARIABLES.find((name) => (environment[name] ?? '') !== '');
  if (isOpen && variable !== undefined)
    throw invalid(
      `${variable} does not apply to redis-server, so clients would need no password: set requirepass, or unset the variable`,
    );
}

/** The value of KVRAFT_HTTP_PORT, or 0 for none. Throws `INVALID_CONFIG`. */
export function httpPortOf(
  environment: Environment,
  { port, tls }: Pick<Translation, 'port' | 'tls'>,
): number {
  const text = trimWord(environment['KVRAFT_HTTP_PORT'] ?? '');
  // Kubernetes sets such a value in all pods beside a Service that is named kvraft-http.
  if (text === '' || text.startsWith('tcp://')) return 0;
  const httpPort = Number(text);
  if (!/^\d+$/.test(text) || httpPort > 65_535)
    throw invalid(
      `KVRAFT_HTTP_PORT must be a port number such as 8100, or 0 for none, but is ${JSON.stringify(text)}`,
    );
  if (httpPort !== 0 && [port, tls.port].includes(httpPort))
    throw invalid(`KVRAFT_HTTP_PORT must differ from the Redis port ${httpPort}: use another, such as 8100`);
  return httpPort;
}

const isAwaited = ({ isSupervised }: Translation): boolean =>
  isSupervised && (process.env['NOTIFY_SOCKET'] ?? '') !== '';

export const NOTIFIER = 'systemd-notify';
const NOTIFIER_MS_MAX = 60_000;

/** Throws if systemd would wait for a notification that `notifyReady` cannot send, or that it would ignore. */
export function checkSupervisor(translation: Translation): void {
  if (!isAwaited(translation)) return;
  const { status, error, stderr } = spawnSync(NOTIFIER, ['--version'], {
    encoding: 'utf8',
    timeout: NOTIFIER_MS_MAX,
  });
  if (status !== 0)
    throw invalid(
      `systemd waits for a notification, but ${NOTIFIER} does not run (${error?.message ?? (stderr.trim() || `exit code ${status}`)}): put it on the PATH, or use Type=exec and supervised no`,
    );
  const unit = /\/([^/\n]+\.service)$/m.exec(
    orNull(() => readFileSync('/proc/self/cgroup', 'utf8')) ?? '',
  )?.[1];
  const { MainPID: pid, NotifyAccess: access } = unit === undefined ? {} : propertiesOf(unit);
  if (pid === String(process.pid) && access !== 'all')
    throw invalid(
      "systemd would ignore kvraft's notification, which comes from another process: run sudo kvraft install --redis, or set NotifyAccess=all in the unit",
    );
}

/** A restart within the process needs no second notification, and must not fail because of one. */
let hasNotified = false;

/**
 * Notifies systemd through its own program, because Node.js has no datagram sockets in the Unix domain. If this rejects, the server
 * must exit, because the unit can wait without a time limit.
 */
export async function notifyReady(translation: Translation): Promise<void> {
  if (hasNotified || !isAwaited(translation)) return;
  try {
    await promisify(execFile)(NOTIFIER, ['--ready', '--status=Ready to accept connections'], {
      timeout: NOTIFIER_MS_MAX,
    });
  } catch (error) {
    throw failure(`cannot notify systemd that the server is ready: ${messageOf(error).trim()}`);
  }
  hasNotified = true;
}

/** The file exists until the process exits. As in Redis, a failure is only logged, because the sample file names a directory of root. */
export function writePidFile({ pidFile, directory }: Translation, logger: Logger): void {
  if (pidFile === '') return;
  const path = resolve(directory, pidFile);
  try {
    // The name can be that of a device, such as /dev/null.
    if (statSync(path, { throwIfNoEntry: false })?.isFile() === false) return;
    replaceFile(path, `${process.pid}\n`, 0o644);
  } catch (error) {
    return logger.warn({}, `cannot write the pidfile: ${messageOf(error)}`);
  }
  process.once('exit', () => {
    try {
      rmSync(path);
    } catch (error) {
      logger.warn({}, `cannot remove the pidfile: ${messageOf(error)}`);
    }
  });
}

/** Debian's server is a link to its redis-check-rdb. Where Linux hides the program, the name of the process decides. */
export const isRedisProcess = (id: string): boolean =>
  /^(redis|valkey)-(server|check-rdb)/.test(
    orNull(() => basename(readlinkSync(`/proc/${id}/exe`))) ??
      orNull(() => readFileSync(`/proc/${id}/comm`, 'utf8')) ??
      '',
  );

/**
 * Returns the id of a Redis or Valkey whose `dir` is this directory, or null. It sees only the processes that Linux lets
 * this user inspect, so none in another container.
 */
export function redisRunningIn(directory: string): string | null {
  if (!existsSync('/proc')) return null;
  const own = statSync(directory, { bigint: true });
  const isRedis = (id: string): boolean => {
    try {
      if (!isRedisProcess(id)) return false;
      const { dev, ino } = statSync(`/proc/${id}/cwd`, { bigint: true });
      return dev === own.dev && ino === own.ino;
    } catch {
      return false;
    }
  };
  return readdirSync('/proc').find(isRedis) ?? null;
}
