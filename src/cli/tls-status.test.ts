import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TlsMode } from '../base/tls/tls-mode.ts';
import { formatTlsChange } from './tls-status.ts';

const rows = (...modes: (TlsMode | 'off' | 'down')[]) =>
  modes.map((mode, id) =>
    mode === 'down'
      ? { id, up: false as const }
      : { id, up: true as const, ...(mode !== 'off' && { tls: { mode } }) },
  );

test('the status says nothing about TLS unless a member accepts both kinds of connection', () => {
  assert.deepEqual(formatTlsChange(rows('off', 'off', 'down'), []), []);
  assert.deepEqual(formatTlsChange(rows('require', 'down'), rows('require')), []);
});

test('the status names the next step only when all members respond and have the same mode', () => {
  for (const other of ['off', 'prefer', 'down'] as const) {
    assert.match(formatTlsChange(rows('allow', other), []).join(), /do not take the next step/);
    assert.match(formatTlsChange(rows('allow', 'allow'), rows(other)).join(), /do not take the next step/);
  }
  assert.equal(
    formatTlsChange(rows('allow', 'allow', 'down'), rows('off'))[0],
    'warning: TLS is not required; tls.mode is allow on server 0, server 1; unknown on server 2; off on monitor 0',
  );
  assert.match(formatTlsChange(rows('allow', 'allow'), rows('allow')).join(), /set tls\.mode to "prefer"/);
  assert.match(formatTlsChange(rows('prefer', 'prefer'), []).join(), /remove tls\.mode once/);
});
