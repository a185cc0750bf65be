import type { Clock } from '../../base/clock.ts';
import { Shared } from '../../base/shared.ts';
import type { AccessView } from '../../kv/access/access.ts';
import type { HttpExchange } from '../../protocols/http/http-exchange.ts';
import { failing } from './answers.ts';

/** Answers are as old as that at most. */
const SHARED_MS = 2_000;

/** Answers that are made once for all who ask for the same and may see the same: a hundred people may look at one page. */
export class SharedJson {
  readonly #made: Shared<Promise<Buffer>>;
  readonly #access: Pick<AccessView, 'version'>;

  constructor(clock: Clock, access: Pick<AccessView, 'version'>) {
    this.#made = new Shared(clock, SHARED_MS);
    this.#access = access;
  }

  /** Answers with what comes of it, or with why nothing does. */
  answer(exchange: HttpExchange, make: () => Promise<object>): void {
    const { path, query, principal } = exchange;
    // As long as nobody is asked who he is, everybody sees all.
    const reader = principal.rights === null ? null : [principal.user, this.#access.version];
    const json = async (): Promise<Buffer> => Buffer.from(`${JSON.stringify(await make())}\n`);
    this.#made
      .get(JSON.stringify([path, query, reader]), json)
      .then((json) => exchange.answer(200, { 'Content-Type': 'application/json' }, json), failing(exchange));
  }
}
