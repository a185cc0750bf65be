// `npm run reference`: generates docs/client-reference.md from the client's types, and the tables of docs/redis*.md.
import { writeFileSync } from 'node:fs';
import { build, install } from './build.mjs';

install();
build();
const { CLIENT_REFERENCE, clientReference } = await import('../dist/test/support/client-reference.js');
writeFileSync(CLIENT_REFERENCE, await clientReference());
const { REDIS_PAGE, redisPage } = await import('../dist/test/support/redis-reference.js');
writeFileSync(REDIS_PAGE, await redisPage());
const { DIRECTIVES_PAGE, directivesPage } = await import('../dist/test/support/directives-reference.js');
writeFileSync(DIRECTIVES_PAGE, await directivesPage());
