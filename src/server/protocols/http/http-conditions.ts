import type { IncomingHttpHeaders } from 'node:http';
import { invalid } from '../../../common/errors.ts';

/** The version of a key, or null if the key does not exist. */
export type KeyState = number | null;

/** A version that no key has. */
export const NO_VERSION: number = Number.MAX_SAFE_INTEGER;

/** Formats a version as an entity tag. */
export const etagOf = (version: number): string => `"${version}"`;

/** The entity tags listed in a header, or `*` for any existing version. */
type Tags = '*' | readonly { readonly version: number; readonly isWeak: boolean }[];

const entityTag = /(W\/)?"([^"]*)"/g;

/** Parses an entity tag list. A tag that `etagOf` could not have produced matches no key. */
const parseTags = (field: string): Tags =>
  field.trim() === '*'
    ? '*'
    : [...field.matchAll(entityTag)].map(([, weak, text = '']) => ({
        version: /^[1-9]\d{0,15}$/.test(text) ? Number(text) : NO_VERSION,
        isWeak: weak !== undefined,
      }));

function checkTags(name: string, field = '*'): void {
  const items = field.replaceAll(entityTag, '""').split(',');
  const isList = items.every((item) => ['', '""'].includes(item.trim())) && field.includes('"');
  if (isList || field.trim() === '*') return;
  const message = `${name} must be * or a list of quoted versions as in ETag, not ${field}`;
  throw invalid(message);
}

/** The preconditions of a request (RFC 9110, section 13). */
export class HttpConditions {
  readonly #match: Tags | null;
  readonly #noneMatch: Tags | null;

  constructor({ 'if-match': match, 'if-none-match': noneMatch }: IncomingHttpHeaders) {
    this.#match = match === undefined ? null : parseTags(match);
    this.#noneMatch = noneMatch === undefined ? null : parseTags(noneMatch);
  }

  /** Throws `INVALID_ARGUMENT` for a malformed header, so that a write never runs with only some of its conditions. */
  static ofWrite(headers: IncomingHttpHeaders): HttpConditions {
    checkTags('If-Match', headers['if-match']);
    checkTags('If-None-Match', headers['if-none-match']);
    return new HttpConditions(headers);
  }

  get isEmpty(): boolean {
    return this.#match === null && this.#noneMatch === null;
  }

  /** True if the only condition is that the key exists. */
  get isPresence(): boolean {
    return this.#match === '*' && this.#noneMatch === null;
  }

  /** A guess, made without reading the key, at a state that satisfies the conditions. */
  get likelyState(): KeyState {
    if (this.#match === null) return null;
    const versions = this.#match === '*' ? [] : this.#match.filter(({ version }) => this.hold(version));
    return versions.length === 0 ? NO_VERSION : Math.max(...versions.map(({ version }) => version));
  }

  /** True if `If-Match` is satisfied. Weak tags never match. */
  matches(state: KeyState): boolean {
    if (this.#match === null) return true;
    if (this.#match === '*') return state !== null;
    return this.#match.some(({ version, isWeak }) => version === state && !isWeak);
  }

  /** True if `If-None-Match` fails, meaning that the client already has this version. */
  isKnown(state: KeyState): boolean {
    if (this.#noneMatch === null || state === null) return false;
    return this.#noneMatch === '*' || this.#noneMatch.some(({ version }) => version === state);
  }

  hold(state: KeyState): boolean {
    return this.matches(state) && !this.isKnown(state);
  }
}
