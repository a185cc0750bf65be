import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { chartSettingsFiles } from '../../support/chart-settings.ts';
import { settingsPages } from '../../support/settings-reference.ts';

test('the manual and the Helm chart agree with the rows of the settings', async () => {
  for (const [file, text] of [...(await settingsPages()), ...(await chartSettingsFiles())])
    assert.equal(readFileSync(file, 'utf8'), text, `${file} is outdated: run npm run reference`);
});
