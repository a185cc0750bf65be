import { copyText } from '../../../api/redis/encoding.ts';
import type { FailureLog } from '../../../common/failure-log.ts';

/** Redis has fewer such parameters, with shorter names and values. */
const COUNT_MAX = 512;
const TEXT_BYTES_MAX = 256;

/** What CONFIG SET or a directive has given the parameters that have no effect, on one server and until it restarts. */
export class InertParameters {
  /** The values that CONFIG GET returns, so that a program which reconciles the configuration finds its work done. */
  readonly remembered = new Map<string, string>();
  readonly #logger: FailureLog;

  constructor(logger: FailureLog) {
    this.#logger = logger;
  }

  remember(name: string, value: string): void {
    const { remembered } = this;
    if (name.length + value.length <= TEXT_BYTES_MAX && (remembered.size < COUNT_MAX || remembered.has(name)))
      remembered.set(copyText(name), copyText(value));
  }

  reportOnReplica(name: string): void {
    this.#logger.warn(
      {},
      `ignoring CONFIG SET ${name} on a read-only replica, because the master's value applies to all servers`,
    );
  }

  /** For a parameter whose lack of effect a client can notice. `actual` is the value that applies anyway, if there is one. */
  report(name: string, value: string, actual: string | undefined): void {
    const setting = copyText(name.slice(0, TEXT_BYTES_MAX));
    if (value.toLowerCase() === actual) return this.#logger.applied(setting);
    const reason = actual === undefined ? 'kvraft has no such setting' : `its value stays '${actual}'`;
    this.#logger.ignoring(setting, `ignoring CONFIG SET ${setting}: ${reason}`);
  }
}
