import type { Clock, Timer } from '../../base/clock.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { SpareDescriptors } from '../host/spare-descriptors.ts';

export const SELF_CHECK_EVERY_MS = 5_000;

/** Repeats the tasks whose failure or recovery an idle member would not notice otherwise, until it is cancelled. */
export function startSelfChecks(
  clock: Clock,
  descriptors: Pick<SpareDescriptors, 'check' | 'release'>,
  { tls, secret }: ClusterKeys,
  onCheck?: () => void,
): Timer {
  let timer: Timer;
  const check = (): void => {
    timer = clock.setTimer(SELF_CHECK_EVERY_MS, check);
    descriptors.check();
    tls?.look();
    secret?.current();
    onCheck?.();
  };
  check();
  return {
    cancel() {
      timer.cancel();
      descriptors.release();
    },
  };
}
