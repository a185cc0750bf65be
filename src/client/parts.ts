import type { Clock } from '../base/clock.ts';
import type { ClientCore } from './core.ts';
import type { Traced } from './spans.ts';

/** The dependencies that all of a client's calls share. */
export interface ClientParts {
  readonly core: ClientCore;
  readonly clock: Clock;
  /** The default timeout for calls. */
  readonly timeoutMs: number;
  readonly traced: Traced;
  /** True if writes restore earlier data, which may exceed the current size limits. */
  readonly bringsBack?: boolean;
}
