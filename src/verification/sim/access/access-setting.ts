import type { Outcome } from '../../../common/errors.ts';
import type { Prng } from '../../../base/prng.ts';
import type { Op } from '../../../api/ops.ts';
import type { Transcript } from '../transcript.ts';
import type { WorldOptions } from '../world-options.ts';
import type { AccessLog } from './access-log.ts';
import { teams } from './draw-change.ts';
import type { Login } from './permissions-model.ts';

/** The state shared by all authenticated clients. */
export interface AccessSetting {
  readonly log: AccessLog;
  readonly world: WorldOptions;
  readonly transcript: Transcript;
  /** The users whose permissions change. */
  readonly members: readonly Login[];
  /** Set when clients must start no more calls. */
  isOver: boolean;
  /** Set once all users have been created. Random permission changes start then. */
  isFounded: boolean;
  /** The number of calls in flight. */
  pending: number;
  ended(fate: 'ok' | Outcome): void;
}

/** One client's identity and random generator. It never generates the same key twice. */
export class Actor {
  readonly name: string;
  readonly identity: Login;
  readonly prng: Prng;
  #keys = 0;

  constructor(name: string, identity: Login, prng: Prng) {
    this.name = name;
    this.identity = identity;
    this.prng = prng;
  }

  newKey(prefix = this.anyTeam()): string {
    return `${prefix}${this.name}.${++this.#keys}`;
  }

  anyTeam(): string {
    return teams[this.prng.below(teams.length)] as string;
  }

  /** Returns a key that some client may have created. */
  anyKey(members: number): string {
    return `${this.anyTeam()}m${this.prng.below(members)}.${1 + this.prng.below(this.#keys + 1)}`;
  }
}

/** A create-only write, so that a second execution is detected. */
export const making = (key: string): Op => ({
  ...{ op: 'set', key, value: Buffer.from(key), flags: 0, ttlMs: 0 },
  when: 'absent',
});

export const isAccessError = ({ code }: { readonly code: string }): boolean =>
  code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED';
