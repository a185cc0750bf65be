import type * as Linearizability from '#dist/verification/linearizability/index.js';
import { moduleOf } from '../../support/built-module.ts';
import type { Interface } from './interface.ts';

const lines = (...values: readonly object[]): string =>
  values.map((value) => JSON.stringify(value)).join('\n');

const done = { client: 'a', callMs: 1, returnMs: 2, outcome: 'ok' };
const ok = { status: 'ok' };

const histories = [
  lines(
    { format: 'kvraft-history', formatVersion: 1, model: 'register' },
    { ...done, kind: 'put', key: 'x', value: '1', note: 'anything' },
    { ...done, client: 2, kind: 'get', key: 'x', callMs: 3, returnMs: 4, result: { ...ok, value: '1' } },
    { ...done, client: 2, kind: 'get', key: 'y', result: { status: 'not-found' } },
    { client: 'a', kind: 'put', key: 'x', value: '2', callMs: 5, outcome: 'unknown' },
    { client: 'a', kind: 'put', key: 'x', value: '3', callMs: 5, outcome: 'fail' },
  ),
  lines(
    { format: 'kvraft-history', formatVersion: 1, clockToleranceMs: 50, versionScope: 'key' },
    {
      ...done,
      kind: 'set',
      key: 'x',
      value: '1',
      ttlMs: 60_000,
      when: 'absent',
      result: { ...ok, version: 1 },
    },
    {
      ...done,
      kind: 'cas',
      key: 'x',
      value: '2',
      version: 1,
      callMs: 3,
      returnMs: 4,
      result: { ...ok, version: 2 },
    },
    { ...done, kind: 'append', key: 'x', value: '3', callMs: 5, returnMs: 6, result: { ...ok, version: 3 } },
    { ...done, kind: 'getm', key: 'x', callMs: 7, returnMs: 8, result: { ...ok, value: '99', version: 3 } },
  ),
];

/** The checker's verdict on a history file. */
export const checkedHistories: Interface<string> = {
  name: 'histories',
  users: 'users of the history checker',
  requests: () => histories,
  async open({ build }) {
    const { checkHistory, parseHistory } = await moduleOf<typeof Linearizability>(
      build,
      'verification/linearizability/index.js',
    );
    return {
      answer(text) {
        const { verdict, model, checked } = checkHistory(parseHistory(Buffer.from(text)));
        return { verdict, model, checked };
      },
    };
  },
};
