interface Increment {
  readonly by: number;
  readonly callMs: number;
  returnMs: number;
  /** The counter's new value, or null while the outcome is unknown. */
  result: number | null;
}

/** Records the increments of one counter and the value that each returned. */
export class CounterLog {
  readonly #increments: Increment[] = [];

  /** Records that a client is about to add a positive `by`. Returns callbacks for success and for definite failure. */
  called(by: number, callMs: number): { ok(result: number, returnMs: number): void; failed(): void } {
    const increment: Increment = { by, callMs, returnMs: Infinity, result: null };
    this.#increments.push(increment);
    return {
      ok: (result, returnMs) => Object.assign(increment, { result, returnMs }),
      failed: () => void this.#increments.splice(this.#increments.indexOf(increment), 1),
    };
  }

  /**
   * Checks that the acknowledged increments form one order consistent with real time, and that increments
   * with unknown outcomes can explain all gaps up to the final value. Returns the violation, or null.
   */
  check(final: number): string | null {
    const confirmed = this.#increments.filter(({ result }) => result !== null);
    confirmed.sort((a, b) => (a.result as number) - (b.result as number));
    const unknown = this.#increments.filter(({ result }) => result === null);
    let spare = unknown.reduce((sum, { by }) => sum + by, 0);
    let value = 0;
    let latestCallMs = -Infinity;
    for (const { by, callMs, returnMs, result } of confirmed) {
      const others = (result as number) - value - by;
      if (others < 0) return `an increment by ${by} returned ${result}, but another returned ${value}`;
      spare -= others;
      value = result as number;
      if (returnMs < latestCallMs) return `an increment returned ${result}, but a later one returned less`;
      latestCallMs = Math.max(latestCallMs, callMs);
    }
    spare -= final - value;
    if (final < value) return `the final counter value is ${final}, but it had reached ${value}`;
    return spare < 0 ? `the final counter value is ${final}: an increment was applied twice` : null;
  }
}
