import { createHash } from 'node:crypto';
import { KvraftError } from '../../base/errors.ts';
import { rangeOf, type Permissions } from '../../kv/access/permissions.ts';
import { authenticationRequired, denied, type Principal } from './principal.ts';

const NOT_YET = 0;
const ALL = 1;
const NOTHING = 2;
/** From here on: a part, by its hash. */
const PART = 3;

/**
 * What a watch may tell of the keys with its prefixes. It has to stay the same for as long as the watch lasts: whoever was not told of a
 * change, and may read its key later, would else take what he knows for the newest.
 */
export class ReadScope {
  readonly #principal: Principal;
  readonly #prefixes: readonly string[];
  #number: number;
  /** What the visitor might do when it was last compared. */
  #rights: Permissions | null | undefined = undefined;

  /** `number` is what the client was told with the last changes; 0: the watch begins. */
  constructor(principal: Principal, prefixes: readonly string[], number = NOT_YET) {
    this.#principal = principal;
    this.#prefixes = prefixes;
    this.#number = number;
  }

  /** The client brings it along when it asks for more, whichever server it asks. */
  get number(): number {
    return this.#number;
  }

  /** Nothing is left out, as of the last time that nothing was refused. */
  get isWhole(): boolean {
    return this.#number === ALL;
  }

  /** What a server that is behind knows of the visitor must not count as what the watch began with. */
  get needsNewest(): boolean {
    return this.#number === NOT_YET && this.#principal.rights !== null;
  }

  /** Why the client cannot be told any more; null: it can. */
  refusal(): KvraftError | null {
    if (!this.#principal.isAuthenticated) return authenticationRequired();
    const { rights } = this.#principal;
    if (rights === this.#rights) return null;
    const number = numberOf(rights, this.#prefixes);
    const prefix = this.#prefixes.map((prefix) => JSON.stringify(prefix)).join(' or ');
    if (number === NOTHING) return denied(this.#principal.user, `read keys that begin with ${prefix}`);
    if (this.#number !== NOT_YET && this.#number !== number) {
      return this.#number === ALL
        ? denied(this.#principal.user, `read all keys that begin with ${prefix} any more`)
        : new KvraftError(
            'COMPACTED',
            `the user may read other keys that begin with ${prefix} than before: read the keys anew, and watch from there`,
          );
    }
    this.#number = number;
    this.#rights = rights;
    return null;
  }

  /** As of the last time that nothing was refused. */
  has(key: string): boolean {
    return this.#number === ALL || this.#rights?.may('read', key) !== false;
  }
}

function numberOf(rights: Permissions | null, prefixes: readonly string[]): number {
  if (rights === null) return ALL;
  const ranges = prefixes.map(rangeOf);
  if (ranges.every(({ start, end }) => rights.mayRange('read', start, end))) return ALL;
  const parts = ranges.flatMap((range) => rights.partsOf('read', range));
  if (parts.length === 0) return NOTHING;
  return PART + createHash('sha256').update(JSON.stringify(parts)).digest().readUIntBE(0, 6);
}
