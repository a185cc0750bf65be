/** Loads the state machine of version 0.6.0, which implements the rules of releases 1 to 6. `scripts/freeze.mjs` builds it. */
import { createHash } from 'node:crypto';
// oxlint-disable-next-line no-restricted-imports -- It reads a part of the program, and no data.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { compileFunction } from 'node:vm';
import { brotliDecompressSync } from 'node:zlib';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { OLDEST_RELEASE } from '../../common/releases.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import type { KvStateMachine, ReplayedState } from '../machine/machine.ts';
import { checkState, type StateCheck } from '../saved/check-state.ts';
import { loadHeader } from '../saved/state-header.ts';

export const FROZEN_FILE = 'state-machine-0.6.0.cjs.br';
/** Of the decompressed code. Any other build could compute another state from the same log. */
export const FROZEN_SHA256 = '07b5ca1783e5296b70fb39d298f04befda1ec2676c7647ddd17432319c384e98';
/** The name under which the frozen code imports this build's `KvraftError`. */
export const HOST_MODULE = 'kvraft:host';

/** The frozen code cannot follow a change to one of these members: such a change needs an adapter here. */
export type FrozenMachine = ReplayedState &
  Pick<
    KvStateMachine,
    | ('load' | 'apply' | 'upgrade' | 'recover' | 'save' | 'stateHash' | 'release')
    | ('nextDeadlineMs' | 'deadlineCommand' | 'resumeCommand' | 'gate' | 'onKeyChange')
    | ('writeCount' | 'keyCount' | 'epochMsMax' | 'replayMs' | 'logBytesMax' | 'space')
    | ('archived' | 'backupReport' | 'restoreStage')
  >;

interface FrozenProgram {
  readonly KvStateMachine: new (...setup: ConstructorParameters<typeof KvStateMachine>) => FrozenMachine;
  readonly checkState: typeof checkState;
}

/** Nothing caches the result, so its memory is freed after the migration. */
export function loadFrozenProgram(): FrozenProgram {
  const require = createRequire(import.meta.url);
  // package.json maps this name, because the file is at different distances from this module and from the bundles.
  const name = `#vendor/frozen/${FROZEN_FILE}`;
  let code: Buffer;
  try {
    code = brotliDecompressSync(readFileSync(require.resolve(name)));
    if (createHash('sha256').update(code).digest('hex') !== FROZEN_SHA256) throw new Error('wrong checksum');
  } catch (cause) {
    const message = `cannot load ${name.slice(1)}, which opens data of earlier versions (${messageOf(cause)}): install kvraft again`;
    throw new KvraftError('INVALID_CONFIG', message, { cause });
  }
  const program = {};
  const requireFromHost = (id: string): unknown => (id === HOST_MODULE ? { KvraftError } : require(id));
  const run = compileFunction(code.toString('latin1'), ['exports', 'require'], { filename: FROZEN_FILE });
  (run as (exports: object, require: typeof requireFromHost) => void)(program, requireFromHost);
  return program as FrozenProgram;
}

/** Whether only the frozen code can open this saved state. Throws `STORE_DAMAGED`. */
export const needsFrozenProgram = (storage: Pick<StateStorage, 'get'>): boolean =>
  loadHeader(storage).release < OLDEST_RELEASE;

/** Like `checkState`, for a state of any release. */
export const checkAnyState = (storage: StateStorage): StateCheck =>
  (needsFrozenProgram(storage) ? loadFrozenProgram().checkState : checkState)(storage);
