import type { AccessChange } from '../../../api/access-change.ts';
import type { Outcome } from '../../../common/errors.ts';
import { PermissionsModel, type Login } from './permissions-model.ts';

/** The period in which a call was in flight, which bounds the permissions that can have applied to it. */
export interface Span {
  /** The version of the last permission change acknowledged before the call. */
  readonly since: number;
  readonly untilMs: number;
}

interface Write {
  readonly sentMs: number;
  readonly isAllowed: (permissions: PermissionsModel) => boolean;
  readonly change: AccessChange | null;
  fate: 'ok' | Outcome;
  /** The version that was reported to the caller. */
  version: number;
}

interface Claim {
  readonly text: string;
  readonly span: Span;
  readonly holds: (permissions: PermissionsModel) => boolean;
}

/**
 * An attempt to write in another user's session. It must fail if the owner was authenticated when the session
 * was created.
 */
interface SessionHijack {
  readonly key: string;
  readonly owner: Login;
  readonly madeIn: Span;
}

/** A permission change that took effect, and the permissions from its version on. */
interface Turn {
  readonly version: number;
  readonly sentMs: number;
  readonly permissions: PermissionsModel;
}

/**
 * Records the requests and results of authenticated clients. Every write creates its own key, and every
 * permission change creates one in the same command, so the final versions of these keys show what happened
 * and in which order.
 */
export class AccessLog {
  readonly #nowMs: () => number;
  readonly #writes = new Map<string, Write>();
  readonly #claims: Claim[] = [];
  readonly #hijacks: SessionHijack[] = [];
  #acknowledgedVersion = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** The version of the latest permission change that was acknowledged to any client. */
  get acknowledgedVersion(): number {
    return this.#acknowledgedVersion;
  }

  /** Starts a call's span and returns the function that ends it. */
  begin(): () => Span {
    const since = this.#acknowledgedVersion;
    return () => ({ since, untilMs: this.#nowMs() });
  }

  /** Records that a client is about to create this key. */
  writes(
    key: string,
    isAllowed: (permissions: PermissionsModel) => boolean,
    change: AccessChange | null = null,
  ): void {
    this.#writes.set(key, { sentMs: this.#nowMs(), isAllowed, change, fate: 'unknown', version: 0 });
  }

  written(key: string, fate: 'ok' | Outcome, version = 0): void {
    const write = this.#writes.get(key);
    if (write === undefined) return;
    write.fate = fate;
    write.version = version;
    if (write.change !== null) this.#acknowledgedVersion = Math.max(this.#acknowledgedVersion, version);
  }

  /** Records a condition on the permissions that must have held at some moment in the span. */
  claim(text: string, span: Span, holds: (permissions: PermissionsModel) => boolean): void {
    this.#claims.push({ text, span, holds });
  }

  steals(hijack: SessionHijack): void {
    this.#hijacks.push(hijack);
  }

  /** Returns the first violation, or null. `found` has the final version of every existing key. */
  check(found: ReadonlyMap<string, number>): string | null {
    const turns = this.#turns(found);
    const before = (version: number): PermissionsModel =>
      (turns.findLast((turn) => turn.version < version) ?? FIRST).permissions;
    for (const [key, write] of this.#writes) {
      const version = found.get(key);
      const wrong = faultOf(write, version);
      if (wrong !== null) return `${key} ${wrong}`;
      if (version !== undefined && !write.isAllowed(before(version)))
        return `${key} was written at version ${version} by a user without permission`;
    }
    for (const { text, span, holds } of this.#claims)
      if (!during(turns, span).some(holds)) return `${text}, from ${span.since} until ${span.untilMs} ms`;
    for (const { key, owner, madeIn } of this.#hijacks) {
      const version = found.get(key);
      const isStolen = during(turns, madeIn).every((permissions) => permissions.knows(owner));
      if (version !== undefined && before(version).isOn && isStolen)
        return `${key} was written in a session of ${owner.user} by another user`;
    }
    return null;
  }

  #turns(found: ReadonlyMap<string, number>): Turn[] {
    const changes = [...this.#writes].flatMap(([key, { change, sentMs }]) => {
      const version = found.get(key);
      return change === null || version === undefined ? [] : [{ version, sentMs, change }];
    });
    changes.sort((a, b) => a.version - b.version);
    let { permissions } = FIRST;
    const turns = changes.map(({ version, sentMs, change }) => {
      permissions = permissions.after(change);
      return { version, sentMs, permissions };
    });
    return [FIRST, ...turns];
  }
}

const FIRST: Turn = { version: 0, sentMs: 0, permissions: new PermissionsModel() };

function faultOf({ fate, version }: Write, found: number | undefined): string | null {
  if (fate === 'ok' && found === undefined) return 'was acknowledged but does not exist';
  if (fate === 'ok' && found !== version)
    return `was acknowledged with version ${version} but has version ${found}`;
  if (fate === 'not-applied' && found !== undefined) return 'was rejected but exists';
  return null;
}

/**
 * Returns every set of permissions that may have been in force during the span. A change sent after its end
 * is excluded.
 */
function during(turns: readonly Turn[], { since, untilMs }: Span): PermissionsModel[] {
  const first = turns.findLastIndex(({ version }) => version <= since);
  const later = turns.findIndex(({ sentMs }, at) => at > first && sentMs > untilMs);
  return turns.slice(first, later === -1 ? undefined : later).map(({ permissions }) => permissions);
}
