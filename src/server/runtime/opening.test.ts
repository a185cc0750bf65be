/** During a migration, `access` is empty although the cluster may have users. Nothing may mistake that for a cluster without any. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemcachedBench } from '#test/support/server/protocols/memcached/memcached.js';
import { packet, packets } from '#test/support/server/protocols/memcached/wire/memcached-binary.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { TestService } from '#test/support/server/service/service.js';
import { AccessScript, known } from '#test/support/state/access/access-script.js';
import type { KvraftError } from '../../common/errors.ts';
import { OLDEST_RELEASE } from '../../common/releases.ts';
import { MigratingMachine } from '../../state/frozen/migrating-machine.ts';
import { MIGRATING } from '../../state/frozen/refusal.ts';
import { MemoryStorage } from '../../state/values/memory-storage.ts';
import { adoptionRequests } from '../admin/adoption-requests.ts';
import { binaryStatus } from '../protocols/memcached/wire/memcached-binary-requests.ts';
import { Opening } from './opening.ts';

/** A server at cluster version 5 that has a user, but no keys. */
function migratingServer() {
  const clock = new ManualClock();
  const machine = new MigratingMachine(new MemoryStorage());
  machine.load();
  const ada = { action: 'set-user', user: 'ada', roles: ['admin'], password: known('secret') } as const;
  new AccessScript(machine, OLDEST_RELEASE - 1).change(ada);
  const replica = { node: { appliedIndex: 3, lastIndex: 3 }, health: {} };
  const opening = new Opening({ config: { initialUsersFile: null } } as never, { machine, replica } as never);
  const service = new TestService(clock, machine, {}, { whyClosed: () => opening.whyClosed });
  const migrate = (): void => {
    machine.upgrade(OLDEST_RELEASE, 0);
    machine.save();
    machine.load();
  };
  return { clock, opening, service, migrate };
}

test('a migrating server is closed, but neither counts as unused nor waits for its users', () => {
  const { opening, migrate } = migratingServer();
  const facts = (): unknown[] => [opening.whyNotReady, opening.awaitedUsers, opening.isUnused];
  assert.deepEqual(facts(), [MIGRATING, '', false]);
  migrate();
  assert.deepEqual(facts(), ['', '', true]);
});

test('a migrating server refuses its adoption at the peer port', async () => {
  const { service } = migratingServer();
  assert.deepEqual(await adoptionRequests.adopt.handle({ service } as never, {} as never), {
    code: 'RESTORING',
    refusal: MIGRATING,
  });
});

test('a login during a migration gets a temporary refusal', () => {
  const { clock, service } = migratingServer();
  const refusals: (KvraftError | null)[] = [];
  const { gate } = service;
  gate.enter(
    gate.principal(),
    { user: 'ada', password: 'secret' },
    Infinity,
    (each) => refusals.push(each),
    true,
  );
  while (refusals.length === 0) clock.advance(50);
  assert.deepEqual([refusals[0]?.code, refusals[0]?.retryable], ['RESTORING', true]);
});

test("during a migration, memcached's SASL fails temporarily, so that a client neither skips nor doubts its login", () => {
  const { clock, service, migrate } = migratingServer();
  const [SASL_LIST, SASL_AUTH] = [0x20, 0x21];
  const statuses = (): number[] => {
    const client = new MemcachedBench({ clock, service });
    client.send(packet(SASL_LIST), packet(SASL_AUTH, { key: 'PLAIN', value: '\0ada\0secret' }));
    for (let turn = 0; turn < 10; turn++) clock.advance(0);
    return packets(client.stream.take()).map(({ status }) => status);
  };
  assert.deepEqual(statuses(), [binaryStatus.temporary, binaryStatus.temporary]);
  migrate();
  assert.deepEqual(statuses(), [binaryStatus.unknownCommand, binaryStatus.unknownCommand]);
});
