import type { Outcome } from '../../../base/errors.ts';
import type { Prng } from '../../../base/prng.ts';
import type { Op } from '../../../kv/ops.ts';
import type { Transcript } from '../transcript.ts';
import type { WorldOptions } from '../world-options.ts';
import type { AccessLog } from './access-log.ts';
import { teams } from './draw-change.ts';
import type { Badge } from './rights-model.ts';

/** What all clients with names have in common. */
export interface AccessSetting {
  readonly log: AccessLog;
  readonly world: WorldOptions;
  readonly transcript: Transcript;
  /** All whose rights change. */
  readonly members: readonly Badge[];
  /** No further call is begun. */
  isOver: boolean;
  /** Everybody has become a user: from now on rights change. */
  isFounded: boolean;
  /** Calls that were not answered. */
  pending: number;
  ended(fate: 'ok' | Outcome): void;
}

/** One client, of which no two keys are the same. */
export class Seat {
  readonly name: string;
  readonly badge: Badge;
  readonly prng: Prng;
  #keys = 0;

  constructor(name: string, badge: Badge, prng: Prng) {
    this.name = name;
    this.badge = badge;
    this.prng = prng;
  }

  newKey(prefix = this.anyTeam()): string {
    return `${prefix}${this.name}.${++this.#keys}`;
  }

  anyTeam(): string {
    return teams[this.prng.below(teams.length)] as string;
  }

  /** A key that somebody may have made. */
  anyKey(members: number): string {
    return `${this.anyTeam()}m${this.prng.below(members)}.${1 + this.prng.below(this.#keys + 1)}`;
  }
}

/** Makes a key that is not there yet: done a second time, it would say so. */
export const making = (key: string): Op => ({
  ...{ op: 'set', key, value: Buffer.from(key), flags: 0, ttlMs: 0 },
  when: 'absent',
});

export const isAccessError = ({ code }: { readonly code: string }): boolean =>
  code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED';
