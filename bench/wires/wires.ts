import type { SystemName } from '../load/job.ts';
import { GrpcWire } from './grpc-wire.ts';
import { memcachedWire, respWaitWire, respWire, textWire, textWireOfUser } from './line-protocols.ts';
import type { MakeWire } from './wire.ts';

const etcdWire: MakeWire = (shape, handler) => new GrpcWire(shape, handler);

/** The protocol used for each system. */
export const wires: Record<SystemName, MakeWire> = {
  kvraft: textWire,
  'kvraft-users': textWireOfUser,
  'kvraft-etcd': etcdWire,
  'kvraft-redis': respWire,
  'kvraft-leases': respWire,
  'kvraft-backup': etcdWire,
  'kvraft-single': respWire,
  baseline: textWire,
  'alone-0': textWire,
  'alone-1': textWire,
  'alone-2': textWire,
  etcd: etcdWire,
  nats: () => {
    throw new Error('NATS can only be accessed through its typed client');
  },
  valkey: respWaitWire,
  'valkey-async': respWire,
  'valkey-alone': respWire,
  kvrocks: respWire,
  memcached: memcachedWire,
  floor: textWire,
  'floor-reads': respWire,
};
