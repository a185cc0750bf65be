import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import { SimDisk } from '../../verification/sim/disk.ts';
import { KnownAddresses } from './known-addresses.ts';

const DIRECTORY = 'data';
const at = (host: string): ServerEndpoints => ({ host, logPort: 9_000, clients: ['kvraft:8000'] });
const none: ReadonlySet<number> = new Set();

/** Server 0, which can be restarted on the same disk with different configurations. */
function server() {
  const vfs = new SimDisk({ prng: createPrng(1), schedule: () => undefined }).mount();
  vfs.makeDirectory(DIRECTORY);
  const logger = FailureLog.of(silentLogger, nodeClock);
  return {
    vfs,
    logger,
    start: (...hosts: string[]): KnownAddresses => {
      const configured = new Map(hosts.map((host, id) => [id, at(host)]));
      return new KnownAddresses({
        vfs,
        directory: DIRECTORY,
        serverId: 0,
        configured,
        logger,
      });
    },
  };
}

test('an address edited in the configuration is a move, but an outdated configuration is not', () => {
  const { start } = server();
  start('a', 'b').update({ own: undefined, isReplicated: true, unsettled: none });
  const same = start('a', 'b');
  assert.deepEqual([same.own.host, [...same.changed]], ['a', []]);
  const moved = start('x', 'y');
  assert.deepEqual([moved.own.host, [...moved.changed]], ['x', [0, 1]]);
  // Until the cluster has recorded the move, it is still pending after a restart.
  moved.update({ own: undefined, isReplicated: true, unsettled: new Set([1]) });
  const again = start('x', 'y');
  assert.deepEqual([again.own.host, [...again.changed]], ['x', [1]]);
  again.update({ own: undefined, isReplicated: true, unsettled: none });
  assert.deepEqual([...start('x', 'y').changed], []);
});

test('reverting an edit that the cluster never recorded restores the previous address', () => {
  const { start } = server();
  start('a', 'b').update({ own: undefined, isReplicated: true, unsettled: none });
  start('typo', 'b').update({ own: undefined, isReplicated: true, unsettled: new Set([0]) });
  assert.equal(start('typo', 'b').own.host, 'typo');
  assert.equal(start('a', 'b').own.host, 'a');
});

test('a failed write is reported until a retry succeeds', (t) => {
  const { start, vfs, logger } = server();
  const known = start('a');
  const open = t.mock.method(vfs, 'open', () => assert.fail('ENOSPC'));
  known.update({ own: undefined, isReplicated: true, unsettled: none });
  assert.match(logger.current[0]?.cause ?? '', /places.json: ENOSPC/);
  open.mock.restore();
  known.save();
  assert.deepEqual([logger.current, [...start('b').changed]], [[], [0]]);
});

test('nothing is stored until addresses are replicated, and a corrupt file is ignored', () => {
  const { start, vfs } = server();
  start('a').update({ own: undefined, isReplicated: false, unsettled: none });
  assert.deepEqual(vfs.list(DIRECTORY), []);
  start('a').update({ own: undefined, isReplicated: true, unsettled: none });
  const file = vfs.open(`${DIRECTORY}/places.json`, false);
  file.writeSync([Buffer.from('{ "own": {} }')], 0);
  file.close();
  const { own, changed } = start('b');
  assert.deepEqual([own.host, [...changed]], ['b', []]);
});
