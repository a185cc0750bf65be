import type { RedisRequest } from '../../api/redis/request.ts';
import type { PacedWork } from '../listeners/paced-work.ts';
import type { ReadView } from '../service/kv-service.ts';

/** Runs the read-only Redis requests of one client, so that long ones take turns and short ones do not wait for them. */
export class RedisReads {
  readonly #longAnswers: PacedWork;
  /** A client whose last read was long will probably send another, so that one is not even tried out of turn. */
  #wasLong = false;

  constructor(longAnswers: PacedWork) {
    this.#longAnswers = longAnswers;
  }

  /** Returns null if the request has to wait. The caller must then run it again from `longAnswers`, with the same view. */
  run(view: ReadView, request: RedisRequest): ReturnType<ReadView['redisIfShort']> {
    if (this.#longAnswers.isBusy) return this.#wasLong ? null : view.redisIfShort(request);
    const answer = view.redis(request);
    this.#wasLong = answer.isLong;
    if (answer.isLong) this.#longAnswers.spent();
    return answer;
  }
}
