import type { Clock } from '../../base/clock.ts';
import type { PasswordHasher } from '../../base/password-hash.ts';
import { KvStateMachine } from '../../kv/machine.ts';
import { MemoryStorage } from '../../kv/memory-storage.ts';
import { plainPasswords } from '../../verification/sim/access/plain-passwords.ts';
import { Gate } from './gate.ts';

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
