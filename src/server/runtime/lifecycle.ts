import type { Clock } from '../../base/clock.ts';
import type { TcpTransport } from '../../replication/net/tcp-transport.ts';
import type { Transport } from '../../replication/net/transport.ts';
import type { Store } from '../../storage/store/store.ts';
import type { DirectoryLock } from '../../storage/wal/directory-lock.ts';
import type { Wal } from '../../storage/wal/wal-types.ts';

/** How long a stopping leader waits for a successor before it stops anyway. */
const HAND_OVER_MS_MAX = 1_000;
/** The part of the five seconds for a stop that checkpoints can take. Those of a large state can need much longer. */
const SAVING_MS_MAX = 2_500;

/** The components of any group member: a server, a monitor or a library replica. */
export interface MemberParts {
  readonly replica: { stop(): void };
  readonly transport: Transport;
  readonly wal: Wal;
  readonly store: Store;
  readonly lock: DirectoryLock;
}

/** The part of a replica that a leadership transfer uses. */
interface Leading {
  readonly isLeader: boolean;
  onLeaderChange: (leaderServer: number | null) => void;
  leaderServer(): number | null;
  handOver(): boolean;
}

/** Opens the peer port. Call this first, so that a member whose port is taken fails before it touches its data. */
export function listen(transport: Pick<TcpTransport, 'listen'>): Promise<void> {
  return new Promise((resolve, reject) => {
    transport.listen((error) => (error === null ? resolve() : reject(error)));
  });
}

/** If this member is the leader, transfers leadership and waits a limited time for the new leader. */
export function handOver(replica: Leading, clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    const timeout = clock.setTimer(HAND_OVER_MS_MAX, resolve);
    replica.onLeaderChange = () => {
      if (replica.isLeader || replica.leaderServer() === null) return;
      timeout.cancel();
      resolve();
    };
    if (replica.handOver()) return;
    timeout.cancel();
    resolve();
  });
}

/**
 * Ends requests in flight and closes all components. A failed log may still have I/O in flight, so the data
 * directory then stays locked until the process exits.
 */
export async function closeMember({ replica, transport, wal, store, lock }: MemberParts): Promise<void> {
  replica.stop();
  await new Promise<void>((resolve) => transport.close(resolve));
  const failure = await new Promise<Error | null>((resolve) => wal.close(resolve));
  // Checkpoint, so that the next start has less of the log to replay.
  store.setLogDurable(wal.durableIndex);
  await new Promise<void>((resolve) => store.close(() => resolve(), SAVING_MS_MAX));
  if (failure === null) lock.release();
}
