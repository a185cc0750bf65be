/** Valkey and `kvraft redis-server` side by side. What differs between them is recorded by its kind and its subject. */
import type { TestContext } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { until } from '../../support/processes.ts';
import type { DifferenceList, Finding, Kind } from './difference-list.ts';
import { differences } from './differences.ts';
import { Side } from './side.ts';

/** How long kvraft can take to do what Valkey has done by itself. A listed difference is not worth that wait. */
const CATCH_UP_MS = { unlisted: 15_000, listed: 1_000 };

type Probe<S, T> = (side: S) => T | Promise<T>;

/** A side is one server, or a whole deployment. */
export class Pair<S = Side> {
  readonly valkey: S;
  readonly kvraft: S;
  readonly differences: DifferenceList;
  readonly findings: Finding[] = [];

  constructor(valkey: S, kvraft: S, accepted: DifferenceList) {
    this.valkey = valkey;
    this.kvraft = kvraft;
    this.differences = accepted;
  }

  static async create(t: TestContext): Promise<Pair> {
    return new Pair(await Side.create(t, 'valkey-server'), await Side.create(t, 'kvraft'), differences);
  }

  both<T>(act: Probe<S, T>): Promise<[valkey: T, kvraft: T]> {
    return Promise.all([act(this.valkey), act(this.kvraft)]);
  }

  /** Returns true if the two are equal. */
  record(kind: Kind, subject: string, [valkey, kvraft]: readonly [unknown, unknown]): boolean {
    const isSame = isDeepStrictEqual(valkey, kvraft);
    if (!isSame) this.findings.push({ kind, subject, valkey, kvraft });
    return isSame;
  }

  async compare(kind: Kind, subject: string, probe: Probe<S, unknown>): Promise<boolean> {
    return this.record(kind, subject, await this.both(probe));
  }

  /** Like `compare`, for what Valkey has already done, and kvraft may still be doing. */
  async compareEventually(kind: Kind, subject: string, probe: Probe<S, unknown>): Promise<boolean> {
    const expected = await probe(this.valkey);
    const endMs =
      performance.now() + CATCH_UP_MS[this.differences.has(kind, subject) ? 'listed' : 'unlisted'];
    const isOver = async (): Promise<{ actual: unknown } | null> => {
      const actual = await probe(this.kvraft);
      return isDeepStrictEqual(actual, expected) || performance.now() > endMs ? { actual } : null;
    };
    return this.record(kind, subject, [expected, (await until(subject, isOver, Infinity)).actual]);
  }
}
