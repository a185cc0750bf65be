import assert from 'node:assert/strict';
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { AccessScript } from '#test/support/state/access/access-script.js';
import { append, cas, open, register, run, set, textOf } from '#test/support/state/kv.js';
import type { Op } from '../../api/ops.ts';
import { CrashRecord } from '../../common/crash-record.ts';
import { encodeCommand } from '../commands.ts';
import { MigratingMachine } from '../frozen/migrating-machine.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { RequestGuard } from './request-guard.ts';
import { Skipper } from './skipper.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true }));

const batch = (number: number, ops: readonly Op[], atomic = false): Uint8Array =>
  encodeCommand({ command: 'batch', session: 1, number, lowest: 1, atomic, ops });

const LOG = [batch(1, [set('a', '1')]), batch(2, [set('b', '1'), set('c\n"', '1'), set('d', '1')])];

/** Applies `LOG` as one process does. If it writes the key `diesAt`, the record is left as SIGKILL would leave it. */
function replay(name: string, diesAt?: string): void {
  const path = join(directory, name);
  const { machine } = open();
  register(machine);
  const record = new CrashRecord(path, 'cluster');
  const guard = new RequestGuard(machine, { record, triesAgain: false });
  machine.onKeyChange = (_, key) => void (key === (diesAt ?? 'a') && copyFileSync(path, `${path}.left`));
  try {
    for (const [at, command] of LOG.entries()) guard.apply(command, 0, true, at + 1);
  } finally {
    record.close();
  }
  if (diesAt !== undefined) copyFileSync(`${path}.left`, path);
}

test('two deaths in one entry name the request, with its key escaped', () => {
  replay('twice', 'c\n"');
  replay('twice', 'c\n"');
  assert.throws(() => replay('twice'), { message: /request 2:1:2 \(set, key "c\\n\\""\) kills the process/ });
});

test('deaths in different entries blame no request', () => {
  for (const key of ['a', 'b', 'a', 'd']) replay('innocent', key);
  replay('innocent');
});

function skipping(positions: readonly string[], log: readonly Uint8Array[]) {
  const { machine } = open();
  register(machine);
  const skipper = new Skipper(machine, positions, false);
  const guard = new RequestGuard(machine, { record: null, triesAgain: false, skipper });
  for (const [at, command] of log.entries()) guard.apply(command, 0, true, at + 1);
  machine.gate = null;
  return { machine, affected: skipper.report.affected.map(({ position }) => position) };
}

test('a retry of its batch does not execute a skipped request', () => {
  const command = batch(1, [append('kept', 'x'), set('skipped', '1')]);
  const { machine } = skipping(['1:1:2'], [command]);
  const reply = machine.apply(command, 0);
  assert.deepEqual(reply.status === 'ok' && reply.results.map(({ status }) => status), ['ok', 'not-applied']);
  assert.deepEqual([textOf(machine, 'kept'), textOf(machine, 'skipped')], ['x', undefined]);
});

test('an atomic batch and an unreadable command are skipped as a whole', () => {
  const ops = [set('a', '1'), set('b', '1')];
  assert.equal(skipping(['1:1:all', '2:1:raw'], [batch(1, ops, true), batch(2, ops)]).machine.keyCount, 0);
});

test('the affected writes share a key with a skipped or affected one, or compare a later version', () => {
  const log = [
    batch(1, [set('old', '1'), set('skipped', '1')]),
    batch(2, [set('unrelated', '1'), cas('old', '2', 1)]),
    batch(3, [append('skipped', 'x'), set('linked', '1')], true),
    batch(4, [append('linked', 'x'), cas('unrelated', '2', 3)]),
  ];
  assert.deepEqual(skipping(['1:1:2'], log).affected, ['3:1:1', '3:1:2', '4:1:1', '4:1:2']);
});

for (const release of [5, 7])
  test(`at cluster version ${release}, the report names the users of skipped and affected requests`, () => {
    const machine = new MigratingMachine(new MemoryStorage());
    machine.load();
    new AccessScript(machine, release).change({
      action: 'set-user',
      user: 'ada',
      roles: ['admin'],
      password: null,
    });
    const { users, version } = machine.replayed.access;
    const user = users.get('ada')?.id ?? assert.fail('no user');
    const registered = run(machine, { command: 'register', user }, 0);
    assert(registered.status === 'registered');
    const skipper = new Skipper(machine, ['1:1:1'], false);
    const guard = new RequestGuard(machine, { record: null, triesAgain: false, skipper });
    for (const [at, op] of [set('a', '1'), append('a', '2')].entries()) {
      const header = { session: registered.session, number: at + 1, lowest: 1, access: { user, version } };
      guard.apply(encodeCommand({ command: 'batch', ...header, atomic: false, ops: [op] }), 0, true, at + 1);
    }
    const { skipped, affected } = skipper.report;
    assert.deepEqual(
      [...skipped, ...affected].map((request) => `${request.position} ${request.user}`),
      ['1:1:1 ada', '2:1:1 ada'],
    );
  });
