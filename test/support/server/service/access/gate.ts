import type { Clock } from '#dist/base/clock.js';
import type { PasswordHasher } from '#dist/common/password-hash.js';
import { KvStateMachine } from '#dist/state/machine.js';
import { MemoryStorage } from '#dist/state/memory-storage.js';
import { plainPasswords } from '#dist/verification/sim/access/plain-passwords.js';
import { Gate } from '#dist/server/service/access/gate.js';

/** A gate for a server that never lags. By default, the server has no users. */
export function gateTo(clock: Clock, machine = emptyMachine(), check?: PasswordHasher['check']): Gate {
  return new Gate({
    machine,
    clock,
    readBarrier: (_deadlineMs, done) => clock.defer(() => done({ ok: true, stampMs: machine.stampMs })),
    passwords: { ...plainPasswords(clock), ...(check && { check }) },
  });
}

function emptyMachine(): KvStateMachine {
  const machine = new KvStateMachine(new MemoryStorage());
  machine.load();
  return machine;
}
