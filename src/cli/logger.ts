import { pino } from 'pino';
import type { Logger } from '../base/logger.ts';
import { openLogOutput } from './log-output.ts';

export interface LoggerOptions {
  /** The ID of the server or monitor, which is included in every line. */
  readonly server?: number;
  readonly monitor?: number;
  readonly level: string;
}

/** Logs to standard error as JSON lines, or in a human-readable format on a terminal. */
export async function createLogger({ level, ...base }: LoggerOptions): Promise<Logger> {
  const output = openLogOutput((lines) =>
    logger.warn({ lines }, 'log lines were dropped because the log could not be written'),
  );
  const readable = process.stderr.isTTY ? await readableLine(base) : null;
  const write = (line: string): void => output.write(readable === null ? line : readable(line));
  const logger: Logger = pino({ level, base, timestamp: pino.stdTimeFunctions.isoTime }, { write });
  return logger;
}

async function readableLine(base: object): Promise<(line: string) => string> {
  const { default: pretty } = await import('pino-pretty');
  return pretty.prettyFactory({
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'server,monitor',
    messageFormat: `${Object.entries(base).flat().join(' ')}: {msg}`,
  });
}
