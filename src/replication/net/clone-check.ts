/*
 * Distinguishes a second process of a member from a restart. The process that counts is the one that this server reaches at the member's
 * address. Any other caller waits until that process has answered a keepalive, or its connection has closed. The wait costs a
 * restarted server nothing, because messages for it would go into that connection anyway.
 */
import type { Clock } from '../../base/clock.ts';
import { serverOf, type MemberId } from '../raft/types.ts';
import { netLimits } from './net-limits.ts';
import type { PeerIdentity } from './transport.ts';

/** One start of a server. */
export interface PeerProcess {
  /** 16 random hexadecimal digits. */
  readonly id: string;
  readonly pid: number;
}

/** A process that claims to be a member. */
export interface Claimant {
  readonly identity: PeerIdentity;
  readonly process: PeerProcess;
  readonly address: string;
}

/** The process at the other end of an outgoing connection. */
export interface Incumbent extends Claimant {
  /** Calls back with true once the process has answered a new keepalive, or with false once the connection has closed. */
  readonly confirm: (done: (isAlive: boolean) => void) => void;
  /** True unless it was reached at the member's main address. It may then be the copy, and the caller the original. */
  readonly isElsewhere?: boolean;
}

export interface Rejection {
  /** `cloned` if the caller runs on a copy of the incumbent's data directory. */
  readonly kind: 'refused' | 'cloned';
  readonly reason: string;
}

export interface ProcessLocation {
  readonly address: string;
  readonly pid: number;
}

/** A second process of a member, which keeps trying to connect. */
export interface RefusedClone extends ProcessLocation {
  /** The server id, or 64000 + the monitor id. */
  readonly id: number;
  /** Null unless this server is connected to the original. */
  readonly original: ProcessLocation | null;
}

const locationOf = ({ address, process: { pid } }: Claimant): ProcessLocation => ({ address, pid });

export const describeProcess = ({ address, pid }: ProcessLocation): string => `process ${pid} at ${address}`;

export class CloneCheck {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #incumbentOf: (member: MemberId) => Incumbent | null;
  /** The last attempt of each refused process, oldest first. */
  #refused: { readonly caller: Claimant; readonly atMs: number }[] = [];

  constructor(clock: Pick<Clock, 'monotonicMs'>, incumbentOf: (member: MemberId) => Incumbent | null) {
    this.#clock = clock;
    this.#incumbentOf = incumbentOf;
  }

  get refused(): RefusedClone[] {
    const sinceMs = this.#clock.monotonicMs() - netLimits.cloneShownMs;
    return this.#refused
      .filter(({ atMs }) => atMs > sinceMs)
      .map(({ caller }) => {
        const rival = this.#rivalOf(caller);
        return {
          id: serverOf(caller.identity.member),
          ...locationOf(caller),
          original: rival && locationOf(rival),
        };
      });
  }

  /** Calls back with null if the caller can count as its member. It does so at once, unless another process is connected. */
  check(caller: Claimant, done: (rejection: Rejection | null) => void): void {
    const reject = (rejection: Rejection): void => {
      const others = this.#refused.filter((each) => each.caller.process.id !== caller.process.id);
      this.#refused = [...others, { caller, atMs: this.#clock.monotonicMs() }].slice(
        -netLimits.clonesShownMax,
      );
      done(rejection);
    };
    if (caller.identity.isClone) return reject({ kind: 'refused', reason: 'it is a clone: stop it' });
    const rival = this.#rivalOf(caller);
    if (rival === null) return done(null);
    rival.confirm((isAlive) => {
      if (!isAlive) return this.check(caller, done);
      const original = describeProcess(locationOf(rival));
      if (rival.identity.incarnation === caller.identity.incarnation && rival.isElsewhere !== true)
        reject({ kind: 'cloned', reason: `its data directory is a copy of that of ${original}` });
      else reject({ kind: 'refused', reason: `${original} is already running with the same id` });
    });
  }

  #rivalOf({ identity, process }: Claimant): Incumbent | null {
    const incumbent = this.#incumbentOf(identity.member);
    return incumbent?.process.id === process.id ? null : incumbent;
  }
}
