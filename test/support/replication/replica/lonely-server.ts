import assert from 'node:assert/strict';
import { silentLogger } from '#dist/base/logger.js';
import { createPrng } from '#dist/base/prng.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import type { PeerMessage } from '#dist/replication/net/transport.js';
import { SimDisk } from '#dist/verification/sim/disk.js';
import { SimProcess } from '#dist/verification/sim/process.js';
import { Scheduler } from '#dist/verification/sim/scheduler.js';
import { openSimStore } from '#dist/verification/sim/store/backend.js';
import {
  openReplica,
  type OpenReplica,
  type OpenReplicaOptions,
} from '#dist/replication/replica/open/open-replica.js';
import { defaultReplicaOptions } from '#dist/replication/replica/options.js';

/** A simulated server 0 that cannot reach any peer. Each `start` runs a new process on the same disk. */
export function lonelyServer(logger = silentLogger) {
  /** The messages that the server tried to send. */
  const sent: PeerMessage[] = [];
  /** The heartbeats that it sent during a long apply. */
  const sentWhileBlocked: PeerMessage[] = [];
  /** How many of `sent` the last flush covered. */
  let flushedCount = 0;
  const scheduler = new Scheduler();
  const prng = createPrng(1);
  const disk = new SimDisk({ prng, schedule: (delayMs, callback) => scheduler.schedule(delayMs, callback) });
  let process: SimProcess | null = null;
  /** Ends the current process, and returns the setup for the next one. */
  const newProcess = (servers: readonly number[]): OpenReplicaOptions<KvStateMachine> => {
    process?.crash();
    process = new SimProcess(scheduler, { rate: 1, wallOffsetMs: 0 }, (callback) => callback());
    const { clock } = process;
    const vfs = disk.mount();
    return {
      serverId: 0,
      servers,
      directory: 'data',
      vfs,
      openStore: (directory) => openSimStore(directory, { vfs, clock, prng }),
      makeMachine: (storage) => new KvStateMachine(storage),
      transport: {
        start() {},
        send: (_to, message) => sent.push(message) > 0,
        flush: () => void (flushedCount = sent.length),
        sendWhileBlocked: (_to, messages) => void sentWhileBlocked.push(...messages),
        connected: () => false,
        dismiss() {},
        close: (done) => done(),
      },
      clock,
      prng,
      logger,
      options: defaultReplicaOptions,
      segmentBytes: 65_536,
      onFatal: (error) => assert.fail(error),
    };
  };
  const start = (...servers: readonly number[]): OpenReplica<KvStateMachine> => {
    const open = openReplica(newProcess(servers));
    open.replica.start();
    return open;
  };
  const clockOf = (): SimProcess['clock'] => (process ?? assert.fail('not started')).clock;
  return {
    start,
    newProcess,
    disk,
    scheduler,
    sent,
    sentWhileBlocked,
    flushed: () => sent.slice(0, flushedCount),
    clockOf,
    run: (ms = 10_000) => scheduler.runFor(ms),
  };
}
