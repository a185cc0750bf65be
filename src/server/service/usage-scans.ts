import type { KeyUsage } from '../../api/http/usage.ts';
import { rangeOf } from '../../api/transaction.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { oneAtATime } from '../../base/one-at-a-time.ts';
import { ALL_PERMISSIONS } from '../../state/access/permissions.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { reportOf } from '../../state/usage/report.ts';
import type { UsageQuery } from '../../state/usage/usage-scan.ts';
import type { Principal } from './access/principal.ts';
import type { AccessRequest } from './requests.ts';

/** A scan yields to other requests after this long. */
const TURN_MS = 2;
const WAITING_MAX = 8;

export type UsageRequest = Omit<UsageQuery, 'ranges' | 'includes'>;
export type ScannedUsage = Omit<KeyUsage, 'answeredBy' | 'isStale'>;

interface UsageHost {
  readonly machine: KvStateMachine;
  readonly clock: Clock;
  readonly logTimeMs: () => number;
  readonly check: (principal: Principal, request: AccessRequest) => KvraftError | null;
  /** Why the local state must not be read, or null. */
  readonly refusal: () => KvraftError | null;
}

/** Runs the scans of `kvraft du` on the local state, one at a time. */
export class UsageScans {
  readonly #host: UsageHost;
  readonly #inTurn = oneAtATime((scan: () => Promise<ScannedUsage>) => scan());
  #count = 0;

  constructor(host: UsageHost) {
    this.#host = host;
  }

  /** Measures the keys that the principal can read. Rejects with `OVERLOADED` if too many scans wait, and with `ABORTED` on the signal. */
  async measure(principal: Principal, request: UsageRequest, signal?: AbortSignal): Promise<ScannedUsage> {
    const range = rangeOf(request.prefix);
    const refusal = this.#host.check(principal, { type: 'range', action: 'du', range, isPartial: true });
    if (refusal !== null) throw refusal;
    if (this.#count > WAITING_MAX)
      throw new KvraftError('OVERLOADED', `${WAITING_MAX} requests already wait for a scan of the keys`, {
        retryable: true,
      });
    this.#count++;
    return this.#inTurn(() => this.#scan(principal, request, signal)).finally(() => this.#count--);
  }

  async #scan(principal: Principal, request: UsageRequest, signal?: AbortSignal): Promise<ScannedUsage> {
    const { machine, clock, logTimeMs, refusal } = this.#host;
    const range = rangeOf(request.prefix);
    const permissions = principal.enforcedPermissions;
    const scopeOf = (each: typeof permissions): string => (each ?? ALL_PERMISSIONS).scopeOf([range]);
    const checkState = (): void => {
      const error =
        signal?.aborted === true ? new KvraftError('ABORTED', 'the scan was cancelled') : refusal();
      if (error !== null) throw error;
    };
    checkState();
    const ranges = permissions?.partsOf('read', range) ?? [range];
    const includes =
      permissions?.hasKeyPatterns === true ? (key: string) => permissions.may('read', key) : undefined;
    const scan = machine.scanUsage({ ...request, ranges, includes }, logTimeMs());
    for (let endMs = clock.monotonicMs() + TURN_MS; !scan.step();) {
      if (clock.monotonicMs() < endMs) continue;
      await new Promise<void>((resolve) => clock.nextTurn(resolve));
      checkState();
      endMs = clock.monotonicMs() + TURN_MS;
    }
    if (scopeOf(principal.enforcedPermissions) !== scopeOf(permissions))
      throw new KvraftError(
        'PERMISSION_DENIED',
        'the permissions of the user changed during the scan: try again',
      );
    const isPartial = principal.enforcedPermissions?.mayRange('read', range.start, range.end) === false;
    return { at: Math.floor(clock.wallMs()), ...reportOf(scan, request.limit), isPartial };
  }
}
