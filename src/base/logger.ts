/** The part of pino's interface that kvraft uses. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

const nothing = (): void => undefined;

/** A logger that discards all messages. */
export const silentLogger: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
