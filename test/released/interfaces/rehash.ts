/** Updates the hashes of the interface records after a correction: `node dist/test/released/interfaces/rehash.js` */
import { records } from './releases.ts';

for (const file of records.rehash()) console.log(`changed: ${file}`);
