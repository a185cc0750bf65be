import assert from 'node:assert/strict';
import { RELEASE } from '#dist/common/releases.js';
import { encodeCommand, SERVER } from '#dist/state/commands.js';
import type { KvStateMachine } from '#dist/state/machine/machine.js';
import { type AccessChange } from '#dist/api/access-change.js';

/** A test password whose hash is the password itself. See `gateTo`. */
export const known = (password: string) => ({ salt: 'c2FsdA==', hash: password, cost: [2, 1, 1] }) as const;

/** Changes users and roles in a state machine, with the permissions of a server. */
export class AccessScript {
  readonly #machine: KvStateMachine;
  readonly #session: number;
  #number = 0;

  constructor(machine: KvStateMachine, release = RELEASE) {
    this.#machine = machine;
    machine.upgrade(release, machine.stampMs);
    const reply = machine.apply(encodeCommand({ command: 'register', user: SERVER }), machine.stampMs);
    assert(reply.status === 'registered', reply.status);
    this.#session = reply.session;
  }

  change(...changes: readonly AccessChange[]): void {
    for (const change of changes) {
      const status = this.attempt(change);
      assert(status === 'ok', `${change.action}: ${status}`);
    }
  }

  /** Returns the status of the change. */
  attempt(change: AccessChange): string {
    const { access, stampMs } = this.#machine;
    const number = ++this.#number;
    const ops = [{ op: 'access', change } as const];
    const checked = access.version === 0 ? {} : { access: { user: SERVER, version: access.version } };
    const batch = { session: this.#session, number, lowest: number, atomic: false, ops, ...checked };
    const reply = this.#machine.apply(encodeCommand({ command: 'batch', ...batch }), stampMs);
    return reply.status === 'ok' ? String(reply.results[0]?.status) : reply.status;
  }
}
