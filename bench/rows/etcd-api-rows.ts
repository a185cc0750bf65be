/** These rows drive kvraft's etcd port and etcd with h2load. */
import { rest } from '../systems/rest.ts';
import { field, FieldReader } from '../wires/protobuf.ts';
import { keyText } from '../wires/wire.ts';
import { fill } from './fill.ts';
import {
  callOnce,
  measureH2load,
  measureRequest,
  whyNoH2load,
  type EtcdRequest,
  type H2loadShape,
} from './h2load.ts';
import { atLeast } from './load-rows.ts';
import { clientMetrics } from './outside-client.ts';
import type { Row } from './row.ts';
import { ratio } from './sample.ts';
import { standard } from './standard.ts';

const LISTED_KEYS = 50_000;
const LISTED_VALUE_BYTES = 4_000;
const LISTINGS = 10;
/** Field 8 of a RangeRequest, set to true. */
const KEYS_ONLY = Buffer.from([8 << 3, 1]);
/** The field of a RangeResponse that lists the keys. */
const RANGE_KVS = 2;

const common = { systems: ['kvraft-etcd', 'etcd'], group: 'goals', whySkipped: whyNoH2load } as const;

const requestRow = (work: H2loadShape['work'], connections: number, bound: number): Row => ({
  ...common,
  id: `etcd-api-${work}-${connections}`,
  title: `${work === 'write' ? 'Put' : 'Range'}, ${connections} connection${connections === 1 ? '' : 's'}`,
  keys: standard.keys,
  metrics: clientMetrics,
  firstWarmUps: 5,
  goals: [atLeast(bound, 'etcd', 'kvraft-etcd')],
  measure: (system, effort) => measureH2load(system, { work, connections, depth: 1 }, effort),
});

const listing: EtcdRequest = {
  method: 'Range',
  message: Buffer.concat([
    field(1, Buffer.from(keyText(0))),
    field(2, Buffer.from(keyText(LISTED_KEYS))),
    KEYS_ONLY,
  ]),
};

function keysIn(response: Buffer): number {
  const reader = new FieldReader();
  reader.reset(response, 0, response.length);
  let keys = 0;
  while (reader.find(RANGE_KVS)) keys++;
  return keys;
}

/** Kubernetes sends such a request about every minute. */
const keysOnlyRow: Row = {
  ...common,
  id: 'etcd-api-keys-only',
  title: 'keys-only Range of 50,000 values of 4 kB',
  ...{ keys: LISTED_KEYS, rounds: 1, ownSystems: () => ({}) },
  metrics: clientMetrics.map((metric) => ({ ...metric, digits: metric.key === 'perSecond' ? 1 : 0 })),
  goals: [
    {
      text: "leader's CPU time ≤ 1 × etcd",
      sense: '≤',
      bound: 1,
      of: ratio('leaderCpuUs', 'etcd', 'kvraft-etcd'),
    },
  ],
  async measure(system) {
    await system.start();
    await fill(system, LISTED_KEYS, LISTED_VALUE_BYTES);
    await rest([system]);
    const keys = keysIn(await callOnce(system, listing));
    if (keys !== LISTED_KEYS) throw new Error(`the Range returned ${keys} of ${LISTED_KEYS} keys`);
    return measureRequest(system, listing, { connections: 1, depth: 1 }, { requests: LISTINGS });
  },
};

export const etcdApiRows: readonly Row[] = [
  requestRow('write', 1, 1.3),
  requestRow('read', 1, 1.3),
  requestRow('write', 50, 3),
  requestRow('read', 50, 3),
  keysOnlyRow,
];
