import { nodeClock } from '../base/node-clock.ts';
import type { TcpTransport } from '../net/tcp-transport.ts';
import type { Transport } from '../net/transport.ts';
import type { Store } from '../store/store.ts';
import type { DirectoryLock } from '../wal/directory-lock.ts';
import type { Wal } from '../wal/wal-types.ts';

/** How long a leader waits for another one to take over before it stops all the same. */
const HAND_OVER_MS_MAX = 1_000;

/** What a member of a group consists of, be it a server or another one. */
export interface MemberParts {
  readonly replica: { stop(): void };
  readonly transport: Transport;
  readonly wal: Wal;
  readonly store: Store;
  readonly lock: DirectoryLock;
}

/** The part of a replica that leadership concerns. */
interface Leading {
  readonly isLeader: boolean;
  onLeaderChange: (leaderServer: number | null) => void;
  leaderServer(): number | null;
  handOver(): boolean;
}

/** Opens the port for the other members. Comes first: who cannot have its port fails before it touches its data. */
export function listen(transport: TcpTransport): Promise<void> {
  return new Promise((resolve, reject) => {
    transport.listen((error) => (error === null ? resolve() : reject(error)));
  });
}

/** A leader lets another member lead, and waits for a while until one does. */
export function handOver(replica: Leading): Promise<void> {
  return new Promise((resolve) => {
    const patience = nodeClock.setTimer(HAND_OVER_MS_MAX, resolve);
    replica.onLeaderChange = () => {
      if (replica.isLeader || replica.leaderServer() === null) return;
      patience.cancel();
      resolve();
    };
    if (replica.handOver()) return;
    patience.cancel();
    resolve();
  });
}

/**
 * Ends what is in flight and closes everything. A log that failed may still have something under way: its folder stays locked
 * until the process ends.
 */
export async function closeMember({ replica, transport, wal, store, lock }: MemberParts): Promise<void> {
  replica.stop();
  await new Promise<void>((resolve) => transport.close(resolve));
  const failure = await new Promise<Error | null>((resolve) => wal.close(resolve));
  // What the state on disk holds need not be replayed at the next start.
  store.setLogDurable(wal.durableIndex);
  store.checkpoint();
  await new Promise<void>((resolve) => store.close(() => resolve()));
  if (failure === null) lock.release();
}
