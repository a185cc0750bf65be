/** All possible databases of a state machine in a temporary directory. */
import { DATABASES_MAX } from '../../api/collections/commands.ts';
import { TemporaryState } from '../../backup/archive/temporary-state.ts';
import { RELEASE } from '../../common/releases.ts';
import { encodeCommand, type Command } from '../../state/commands.ts';
import { DirectRedis } from './direct-redis.ts';

const DIRTY_BYTES_MAX = 16 * 1024 * 1024;

export class TemporaryRedis extends DirectRedis implements AsyncDisposable {
  readonly #state: TemporaryState;

  /** Its clock stands still at `epochMs`, and its keys get versions above `version`. */
  constructor(signal: AbortSignal, epochMs = Date.now(), version = 0) {
    const state = new TemporaryState("Redis's data", signal);
    const { machine, store } = state;
    const apply = (command: Command): unknown => machine.apply(encodeCommand(command), 0);
    machine.load();
    machine.upgrade(RELEASE, 0);
    apply({ command: 'clock', epochMsMin: epochMs, epochMsMax: epochMs, isAfterDowntime: false });
    apply({ command: 'register' });
    apply({
      ...{ command: 'batch', session: 1, number: 1, lowest: 1, atomic: false },
      ops: [
        { op: 'access', change: { action: 'set-settings', settings: { redisDatabases: DATABASES_MAX } } },
      ],
    });
    apply({ command: 'raise-versions', above: version });
    super({ machine, store, dirtyBytesMax: DIRTY_BYTES_MAX, check: () => state.check() });
    this.#state = state;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#state[Symbol.asyncDispose]();
  }
}
