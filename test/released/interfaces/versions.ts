/** Maps store versions, which differ between runs, to the placeholders `#1`, `#2` and so on, in order of appearance. */
export class Versions {
  readonly #numbers: number[] = [];
  readonly #sign: string;

  /** Other kinds of numbers, such as lease IDs, use a different sign than `#`. */
  constructor(sign = '#') {
    this.#sign = sign;
  }

  nameOf(version: number): string {
    const at = this.#numbers.indexOf(version);
    return `${this.#sign}${at < 0 ? this.#numbers.push(version) : at + 1}`;
  }

  /** Replaces the placeholders in a request with their numbers. */
  fill<T>(request: T): T {
    const filled = JSON.stringify(request).replaceAll(
      new RegExp(`"${this.#sign}(\\d+)"|${this.#sign}(\\d+)`, 'g'),
      (_, alone?: string, within?: string) => String(this.#numbers[Number(alone ?? within) - 1]),
    );
    return JSON.parse(filled) as T;
  }

  /** Converts a response to plain JSON, with placeholders for versions, rounded times and no messages. */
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
        // Node.js keeps the state of an event emitter in fields that start with an underscore.
        if (name === 'message' || name.startsWith('_')) return [];
        if (name === 'ago') return [[name, typeof value]];
        if (['ttl', 'pastTtl', 'previousTtl'].includes(name) && typeof value === 'number')
          return [[name, roundTime(value, 100_000)]];
        if (name === 'version' && typeof value === 'number') return [[name, this.nameOf(value)]];
        if (name === 'versions')
          return [[name, (value as (number | null)[]).map((each) => each && this.nameOf(each))]];
        return [[name, this.mask(value)]];
      }),
    );
  }
}

/** Rounds a remaining TTL up to its original value, which must be a multiple of `unit`. */
export const roundTime = (left: number, unit: number): number => Math.ceil(left / unit) * unit;
