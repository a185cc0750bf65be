// `npm run reference`: generates docs/client-reference.md from the client's types.
import { writeFileSync } from 'node:fs';
import { build, install } from './build.mjs';

install();
build();
const { CLIENT_REFERENCE, clientReference } = await import('../dist/test/support/client-reference.js');
writeFileSync(CLIENT_REFERENCE, await clientReference());
