type Fate = 'ok' | 'unknown' | 'not-applied';

/** Records the unique tokens appended to keys, and the outcome of each append. */
export class TokenLog {
  readonly #keys = new Map<string, Map<string, { readonly lane: string; fate: Fate }>>();

  get keys(): readonly string[] {
    return [...this.#keys.keys()];
  }

  /** Records that a client is about to append the token, which ends in `;`. Calls within a lane are sequential. */
  called(key: string, lane: string, token: string): void {
    const tokens = this.#keys.get(key) ?? new Map<string, { lane: string; fate: Fate }>();
    tokens.set(token, { lane, fate: 'unknown' });
    this.#keys.set(key, tokens);
  }

  ended(key: string, token: string, fate: Fate): void {
    const known = this.#keys.get(key)?.get(token);
    if (known !== undefined) known.fate = fate;
  }

  /**
   * For a key that tokens are appended to, checks that `value` is `before` plus one token. Returns the
   * violation, or null.
   */
  checkAppend(key: string, before: string, value: string): string | null {
    const tokens = this.#keys.get(key);
    if (tokens === undefined) return null;
    const token = value.slice(before.length);
    const fate = value.startsWith(before) ? tokens.get(token)?.fate : undefined;
    return fate === 'ok' || fate === 'unknown'
      ? null
      : `${key}: ${token} is not a valid append to the previous value`;
  }

  /**
   * Checks a key's final value: every acknowledged token must appear exactly once and in its lane's order, no
   * failed token may appear, and no token may appear twice. Returns the violation, or null.
   */
  check(key: string, value: string): string | null {
    const tokens = this.#keys.get(key) ?? new Map<string, never>();
    const positions = new Map<string, number>();
    for (const [position, text] of value.split(';').slice(0, -1).entries()) {
      const token = `${text};`;
      if (positions.has(token)) return `${key}: ${token} was appended twice`;
      if (!tokens.has(token)) return `${key}: ${token} was never appended`;
      positions.set(token, position);
    }
    const lastOf = new Map<string, number>();
    for (const [token, { lane, fate }] of tokens) {
      const position = positions.get(token);
      if (fate === 'not-applied' && position !== undefined)
        return `${key}: ${token} is present although its append failed`;
      if (fate !== 'ok') continue;
      if (position === undefined) return `${key}: ${token} was acknowledged but has been lost`;
      if (position < (lastOf.get(lane) ?? -1)) return `${key}: ${token} is out of order`;
      lastOf.set(lane, position);
    }
    return null;
  }
}
