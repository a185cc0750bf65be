/** Lets a one-pass import or export start again at the new master, if Sentinels name one. */
import { retry, type Attempt } from '../../base/retry.ts';
import { messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { RedisConnection } from './redis-connection.ts';

const RETRY_MS = 1_000;
/** By default, Sentinel starts a failover after 30 seconds. */
const FAILURES_MAX = 90;

interface Failovers {
  readonly connection: RedisConnection;
  readonly signal: AbortSignal;
  readonly reporter: Reporter;
  /** Whether a failover can explain an error. */
  readonly isExplained: (error: unknown) => boolean;
}

/** `pass` must find the master again after a failure. A pass skips the keys that an earlier one has copied. */
export function throughFailovers<T>(
  pass: (attempt: Attempt) => Promise<T>,
  { connection, signal, reporter, isExplained }: Failovers,
): Promise<T> {
  let reported: string | null = null;
  return retry(pass, {
    signal,
    delayMs: RETRY_MS,
    faultOf: (error, failures) =>
      connection.sentinels !== null && failures <= FAILURES_MAX && !signal.aborted && isExplained(error)
        ? messageOf(error)
        : null,
    onFault(fault) {
      if (fault !== null && fault !== reported)
        reporter.notice(`${fault}; starting again at the current master`);
      reported = fault;
    },
  });
}
