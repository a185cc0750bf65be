import type { Clock } from '#dist/base/clock.js';
import type { PasswordHasher } from '#dist/common/password-hash.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import { plainPasswords } from '#dist/verification/sim/access/plain-passwords.js';
import { Gate, type GateSetup } from '#dist/server/service/access/gate.js';
import { TokenUses } from '#dist/server/service/access/token-uses.js';

/** A gate for a server that never lags. By default, the server has no users. */
export function gateTo(
  clock: Clock,
  machine = emptyMachine(),
  check?: PasswordHasher['check'],
  whyClosed = '',
  legacyScope?: GateSetup['legacyScope'],
): Gate {
  return new Gate({
    machine,
    clock,
    legacyScope,
    tokenUses: new TokenUses({
      machine,
      clock,
      logTimeMs: () => machine.stampMs,
      canWrite: () => false,
      write: () => undefined,
    }),
    readBarrier: (_deadlineMs, done) => clock.defer(() => done({ ok: true, stampMs: machine.stampMs })),
    whyClosed: () => whyClosed,
    passwords: { ...plainPasswords(clock), ...(check && { check }) },
  });
}

function emptyMachine(): KvStateMachine {
  const machine = new KvStateMachine(new MemoryStorage());
  machine.load();
  return machine;
}
