import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { CLIENT_REFERENCE, clientReference } from '../../support/client-reference.ts';

test('the client reference matches the type declarations', async () => {
  const page = await clientReference();
  assert.equal(readFileSync(CLIENT_REFERENCE, 'utf8'), page, 'run `npm run reference`');
  for (const part of ['## connect', '### deletePrefix', '- `ifAbsent?`: ', '- `fromVersion?`: '])
    assert.ok(page.includes(part), part);
});
