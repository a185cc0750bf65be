import { copyText } from '../../../api/redis/encoding.ts';
import type { Logger } from '../../../base/logger.ts';

/** Redis has fewer such parameters, with shorter names and values. */
const COUNT_MAX = 512;
const TEXT_BYTES_MAX = 256;

/** What CONFIG SET has given the parameters that have no effect, on one server and until it restarts. */
export class InertParameters {
  /** The values that CONFIG GET returns, so that a program which reconciles the configuration finds its work done. */
  readonly remembered = new Map<string, string>();
  readonly #warned = new Map<string, string>();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  remember(name: string, value: string): void {
    store(this.remembered, name, value);
  }

  /** For a parameter whose lack of effect a client can notice. A repeated value is not logged again. */
  warn(name: string, value: string, actual: string | undefined): void {
    if (!store(this.#warned, name, value)) return;
    const reason = actual === undefined ? 'kvraft has no such setting' : `its value stays '${actual}'`;
    this.#logger.warn({}, `ignoring CONFIG SET ${name}: ${reason}`);
  }
}

/** Returns false if the value was already there, or exceeds a limit. */
function store(values: Map<string, string>, name: string, value: string): boolean {
  const fits = name.length + value.length <= TEXT_BYTES_MAX && (values.size < COUNT_MAX || values.has(name));
  if (!fits || values.get(name) === value) return false;
  values.set(copyText(name), copyText(value));
  return true;
}
