// Keeps all settings in memory, also during an outage, and reports their changes. To change one, run:
// npx kvraft put settings/color green
import { connect } from 'kvraft/client';

const db = await connect({ servers: 'localhost:8000' });
const settings = await db.live('settings/');

const color = () => settings.get('settings/color')?.string() ?? 'blue';
console.log(`the color is ${color()}`);
settings.on('change', () => console.log(`the color is ${color()}`));
