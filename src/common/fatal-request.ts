/** A request in the log that crashes the process that applies it. See docs/adr/0068-fatal-requests.md. */
import { KvraftError } from './errors.ts';

/**
 * Where a request is in the log, as `<index>:<command>:<part>`. Commands and operations count from 1. The part is the
 * number of an operation in a batch, `all` for the whole command, or `raw` for a command that cannot even be decoded.
 */
export type RequestPosition = string;
export type CommandPart = number | 'all' | 'raw';

export const isPosition = (text: string): boolean => /^[1-9]\d*:[1-9]\d*:(?:[1-9]\d*|all|raw)$/.test(text);

export const entryIndexOf = (position: RequestPosition): number => Number.parseInt(position);

/** Names a request for operators. Every text is escaped, so it is safe to print. */
export interface LoggedRequest {
  readonly position: RequestPosition;
  /** The operation or Redis command. */
  readonly command: string;
  /** The first key, as the store names it. */
  readonly key?: string;
  /** The SHA-1 of a Lua script. */
  readonly script?: string;
  /** The log has the user only for the Redis protocol and the typed client. */
  readonly user?: string;
}

export interface FatalRequest extends LoggedRequest {
  /** The exception, or that the process died. */
  readonly cause: string;
}

export const requestText = ({ position, command, key, script, user }: LoggedRequest): string =>
  [
    `request ${position} (${command}`,
    ...(script === undefined ? [] : [`script ${script}`]),
    ...(key === undefined ? [] : [`key "${key}"`]),
    ...(user === undefined ? [] : [`user "${user}"`]),
  ].join(', ') + ')';

export const fatalText = (request: FatalRequest): string =>
  `cannot apply log entry ${entryIndexOf(request.position)}: ${requestText(request)} ${request.cause}`;

/** The entry may be half applied, so the state must be abandoned without a checkpoint. */
export class FatalRequestError extends KvraftError {
  readonly request: FatalRequest;

  constructor(request: FatalRequest, cause?: unknown) {
    super('INTERNAL', fatalText(request), { cause });
    this.request = request;
  }
}

/** The effects of applying a log without some of its requests. */
export interface SkipReport {
  readonly skipped: readonly LoggedRequest[];
  /** The number of operations that ran after the first skipped request. */
  readonly laterCount: number;
  /** How many of those can have another result than with the skipped requests, and the first of them. */
  readonly affectedCount: number;
  readonly affected: readonly LoggedRequest[];
}

export function skipReportLines({ skipped, laterCount, affectedCount, affected }: SkipReport): string[] {
  const unlisted = affectedCount - affected.length;
  return [
    ...skipped.map((request) => `Skipping ${requestText(request)}.`),
    `Later writes: ${laterCount}. Of these, ${affectedCount} can have a different result without it${affectedCount > 0 ? ':' : '.'}`,
    ...affected.map((request) => `  ${requestText(request)}`),
    ...(unlisted > 0 ? [`  and ${unlisted} more`] : []),
    ...(laterCount > affectedCount && skipped.some(({ script }) => script !== undefined)
      ? ['A script can also use keys that it does not declare. Writes to those are not listed.']
      : []),
  ];
}
