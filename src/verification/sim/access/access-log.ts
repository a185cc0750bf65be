import type { AccessChange } from '../../../kv/access/access-change.ts';
import type { Outcome } from '../../../base/errors.ts';
import { PermissionsModel, type Badge } from './rights-model.ts';

/** While a call was under way: after a change of rights that somebody was told of, and before a time. */
export interface Span {
  /** The version of the change. */
  readonly since: number;
  readonly untilMs: number;
}

interface Write {
  readonly sentMs: number;
  readonly isAllowed: (rights: PermissionsModel) => boolean;
  readonly change: AccessChange | null;
  fate: 'ok' | Outcome;
  /** That the caller was told. */
  version: number;
}

interface Claim {
  readonly text: string;
  readonly span: Span;
  readonly holds: (rights: PermissionsModel) => boolean;
}

/** A write in a session that belongs to somebody else, if he was known when he made it. */
interface Theft {
  readonly key: string;
  readonly owner: Badge;
  readonly madeIn: Span;
}

/** A change of rights that happened, and what is true from its version on. */
interface Turn {
  readonly version: number;
  readonly sentMs: number;
  readonly rights: PermissionsModel;
}

/**
 * What clients with names did, and were told. Every write makes a key of its own, and a change of rights makes one with it, in the same
 * command: so the versions of these keys say in the end what happened, and in which order.
 */
export class AccessLog {
  readonly #nowMs: () => number;
  readonly #writes = new Map<string, Write>();
  readonly #claims: Claim[] = [];
  readonly #thefts: Theft[] = [];
  #toldOf = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** The version of the last change of rights that anybody was told of. */
  get toldOf(): number {
    return this.#toldOf;
  }

  /** A call begins; returns what ends its span. */
  begin(): () => Span {
    const since = this.#toldOf;
    return () => ({ since, untilMs: this.#nowMs() });
  }

  /** Somebody is about to make this key. */
  writes(
    key: string,
    isAllowed: (rights: PermissionsModel) => boolean,
    change: AccessChange | null = null,
  ): void {
    this.#writes.set(key, { sentMs: this.#nowMs(), isAllowed, change, fate: 'unknown', version: 0 });
  }

  written(key: string, fate: 'ok' | Outcome, version = 0): void {
    const write = this.#writes.get(key);
    if (write === undefined) return;
    write.fate = fate;
    write.version = version;
    if (write.change !== null) this.#toldOf = Math.max(this.#toldOf, version);
  }

  /** This must have been so at a moment of the span. */
  claim(text: string, span: Span, holds: (rights: PermissionsModel) => boolean): void {
    this.#claims.push({ text, span, holds });
  }

  steals(theft: Theft): void {
    this.#thefts.push(theft);
  }

  /** What is wrong; null if nothing is. `found` are the versions of all keys that are there in the end. */
  check(found: ReadonlyMap<string, number>): string | null {
    const turns = this.#turns(found);
    const before = (version: number): PermissionsModel =>
      (turns.findLast((turn) => turn.version < version) ?? FIRST).rights;
    for (const [key, write] of this.#writes) {
      const version = found.get(key);
      const wrong = faultOf(write, version);
      if (wrong !== null) return `${key} ${wrong}`;
      if (version !== undefined && !write.isAllowed(before(version)))
        return `${key} was written at ${version} by somebody who might not do that then`;
    }
    for (const { text, span, holds } of this.#claims)
      if (!during(turns, span).some(holds)) return `${text}, from ${span.since} until ${span.untilMs} ms`;
    for (const { key, owner, madeIn } of this.#thefts) {
      const version = found.get(key);
      const isStolen = during(turns, madeIn).every((rights) => rights.knows(owner));
      if (version !== undefined && before(version).isOn && isStolen)
        return `${key} was written in a session of ${owner.user}, by somebody else`;
    }
    return null;
  }

  #turns(found: ReadonlyMap<string, number>): Turn[] {
    const changes = [...this.#writes].flatMap(([key, { change, sentMs }]) => {
      const version = found.get(key);
      return change === null || version === undefined ? [] : [{ version, sentMs, change }];
    });
    changes.sort((a, b) => a.version - b.version);
    let { rights } = FIRST;
    const turns = changes.map(({ version, sentMs, change }) => {
      rights = rights.after(change);
      return { version, sentMs, rights };
    });
    return [FIRST, ...turns];
  }
}

const FIRST: Turn = { version: 0, sentMs: 0, rights: new PermissionsModel() };

function faultOf({ fate, version }: Write, found: number | undefined): string | null {
  if (fate === 'ok' && found === undefined) return 'was confirmed, and is not there';
  if (fate === 'ok' && found !== version) return `was confirmed as version ${version}, and has ${found}`;
  if (fate === 'not-applied' && found !== undefined) return 'was refused, and is there';
  return null;
}

/** All that may have been true at some moment of the span: nothing that was sent later has happened before its end. */
function during(turns: readonly Turn[], { since, untilMs }: Span): PermissionsModel[] {
  const first = turns.findLastIndex(({ version }) => version <= since);
  const later = turns.findIndex(({ sentMs }, at) => at > first && sentMs > untilMs);
  return turns.slice(first, later === -1 ? undefined : later).map(({ rights }) => rights);
}
