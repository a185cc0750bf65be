// `npm run reference`: generates docs/client-reference.md from the client's types, the tables of docs/redis*.md and of
// the problem codes, and what the manual and the Helm chart say about the settings.
import { writeFileSync } from 'node:fs';
import { build, install } from './build.mjs';

install();
build();
const { CLIENT_REFERENCE, clientReference } = await import('../dist/test/support/client-reference.js');
writeFileSync(CLIENT_REFERENCE, await clientReference());
const { REDIS_PAGE, redisPage } = await import('../dist/test/support/redis-reference.js');
writeFileSync(REDIS_PAGE, await redisPage());
const { DIRECTIVES_PAGE, directivesPage, REPLICAS_PAGE, replicasPage } =
  await import('../dist/test/support/directives-reference.js');
writeFileSync(DIRECTIVES_PAGE, await directivesPage());
writeFileSync(REPLICAS_PAGE, await replicasPage());
const { PROBLEMS_PAGE, problemsPage } = await import('../dist/test/support/problems-reference.js');
writeFileSync(PROBLEMS_PAGE, await problemsPage());
const { settingsPages } = await import('../dist/test/support/settings-reference.js');
const { chartSettingsFiles } = await import('../dist/test/support/chart-settings.js');
for (const [file, text] of [...(await settingsPages()), ...(await chartSettingsFiles())])
  writeFileSync(file, text);
