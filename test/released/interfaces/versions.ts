/**
 * Versions of a store under names, `#1`, `#2` and so on in the order in which they are met: the numbers differ from run
 * to run.
 */
export class Versions {
  readonly #numbers: number[] = [];
  readonly #sign: string;

  /** Numbers of another kind, such as lease ids, use another sign than `#`. */
  constructor(sign = '#') {
    this.#sign = sign;
  }

  nameOf(version: number): string {
    const at = this.#numbers.indexOf(version);
    return `${this.#sign}${at < 0 ? this.#numbers.push(version) : at + 1}`;
  }

  /** A request with the numbers in place of the names. */
  fill<T>(request: T): T {
    const filled = JSON.stringify(request).replaceAll(
      new RegExp(`"${this.#sign}(\\d+)"|${this.#sign}(\\d+)`, 'g'),
      (_, alone?: string, within?: string) => String(this.#numbers[Number(alone ?? within) - 1]),
    );
    return JSON.parse(filled) as T;
  }

  /** An answer as plain JSON, in which versions have their names, times are round, and what is for people is left out. */
  mask(answer: unknown): unknown {
    if (answer instanceof Uint8Array) return Buffer.from(answer).toString('latin1');
    if (typeof answer === 'bigint') return `${answer}n`;
    if (Array.isArray(answer)) return answer.map((each) => this.mask(each));
    if (typeof answer !== 'object' || answer === null) return answer;
    const fields = Object.entries(answer).filter(
      ([, value]) => !['function', 'undefined'].includes(typeof value),
    );
    return Object.fromEntries(
      fields.flatMap(([name, value]) => {
        if (name === 'message') return [];
        if (name === 'ago') return [[name, typeof value]];
        if (name === 'ttl' && typeof value === 'number') return [[name, roundTime(value, 100_000)]];
        if (name === 'version' && typeof value === 'number') return [[name, this.nameOf(value)]];
        if (name === 'versions')
          return [[name, (value as (number | null)[]).map((each) => each && this.nameOf(each))]];
        return [[name, this.mask(value)]];
      }),
    );
  }
}

/** What is left of a time to live that has begun, as if it had not: it must be a multiple of the unit. */
export const roundTime = (left: number, unit: number): number => Math.ceil(left / unit) * unit;
