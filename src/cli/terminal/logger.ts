import { appendFileSync, closeSync, constants, fstatSync, openSync } from 'node:fs';
import { pino, type DestinationStream } from 'pino';
import { escapeControls } from '../../base/escape.ts';
import type { Logger } from '../../base/logger.ts';
import { messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { nodeClock } from '../../base/node-clock.ts';

const STDERR = 2;
/** The maximum number of buffered bytes. Further lines are dropped. */
const WAITING_BYTES_MAX = 1024 * 1024;
const RETRY_MS = 20;

export interface LoggerOptions {
  /** The ID of the server or monitor, which is included in every line. */
  readonly server?: number;
  readonly monitor?: number;
  readonly level: string;
  /** A file that gets the JSON lines too. */
  readonly file?: string | undefined;
}

/** Logs to standard error as JSON lines, or in a human-readable format on a terminal. */
export async function createLogger({ level, file, ...base }: LoggerOptions): Promise<Logger> {
  const output = openLogOutput(() => logger);
  const readable = process.stderr.isTTY ? await readableLine(base) : null;
  const append = file === undefined ? null : appendingTo(file, () => logger);
  const write = (line: string): void => {
    output.write(readable === null ? escapeControls(line) : readable(line));
    append?.(escapeControls(line));
  };
  const options = { level, base, timestamp: pino.stdTimeFunctions.isoTime };
  const logger: FailureLog = FailureLog.of(pino(options, { write }), nodeClock);
  return logger;
}

/** Opens the file for each line, as Redis does, so that a rotation needs no signal. */
function appendingTo(file: string, logger: () => FailureLog): (line: string) => void {
  const { O_WRONLY, O_APPEND, O_CREAT, O_NONBLOCK } = constants;
  const flag = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK;
  let isFailing = false;
  return (line) => {
    try {
      const descriptor = openSync(file, flag);
      try {
        appendFileSync(descriptor, line);
      } finally {
        closeSync(descriptor);
      }
      isFailing = false;
      logger().applied('logfile');
    } catch (error) {
      if (isFailing) return;
      isFailing = true;
      logger().ignoring('logfile', `cannot write to the logfile: ${messageOf(error)}`);
    }
  };
}

async function readableLine(base: object): Promise<(line: string) => string> {
  const { default: pretty } = await import('pino-pretty');
  const format = pretty.prettyFactory({
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'server,monitor',
    messageFormat: `${Object.entries(base).flat().join(' ')}: {msg}`,
  });
  return (line) =>
    format(
      JSON.parse(line, (_name, value: unknown) =>
        typeof value === 'string' ? escapeControls(value) : value,
      ),
    );
}

/**
 * A non-blocking log destination on standard error. If the log cannot be written (an unread pipe, a terminal
 * paused with Ctrl-S, a full disk), lines are buffered and retried. Once the buffer drains, it logs
 * the number of dropped lines.
 */
function openLogOutput(logger: () => FailureLog): DestinationStream {
  const output = pino.destination({
    dest: openStderr(),
    sync: true,
    maxLength: WAITING_BYTES_MAX,
    // By default pino would block until the reader catches up.
    retryEAGAIN: () => false,
  });
  let lost = 0;
  let retry: NodeJS.Timeout | null = null;
  output.on('drop', () => {
    if (lost++ === 0) logger().failed('log-output', 'standard error cannot be written');
  });
  output.on('error', () => {
    retry ??= setTimeout(() => {
      retry = null;
      output.write('');
    }, RETRY_MS).unref();
  });
  output.on('drain', () => {
    if (lost === 0) return;
    const before = lost;
    logger().warn({ lines: before }, 'log lines were dropped because the log could not be written');
    // If the report itself was dropped, the buffer is still full. Keep the count for the next attempt.
    lost = lost === before ? 0 : before;
    if (lost === 0) logger().succeeded('log-output');
  });
  return output;
}

/**
 * Opens standard error for non-blocking writes. O_NONBLOCK belongs to the open file description, which other
 * processes share, so this process opens its own. There are two exceptions: Node.js has already made a socket
 * non-blocking, and two descriptions of a regular file would overwrite each other's output.
 */
function openStderr(): number {
  if (fstatSync(STDERR).isFile()) return STDERR;
  try {
    return openSync(
      `/proc/self/fd/${STDERR}`,
      constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY,
    );
  } catch {
    return STDERR;
  }
}
