// Shows step by step, with real processes, how a primary, its backup and the monitors react when servers are
// killed.
//
//   npm run example:primary-backup
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connect, type Client } from 'kvraft/client';

const root = dirname(fileURLToPath(import.meta.resolve('kvraft/package.json')));
const KVRAFT = join(root, 'bin', 'kvraft.js');
const PORTS_FROM = Number(process.env['EXAMPLE_PORTS_FROM'] ?? 8_300);
const directory = mkdtempSync(join(tmpdir(), 'kvraft-example-'));
const config = join(directory, 'config.json');
const running = new Map<string, ChildProcess>();
/** An unexpected failure, such as a port that is already in use. */
let broken: string | null = null;

interface Status {
  readonly servers: readonly { readonly id: number; readonly up: boolean; readonly role?: string }[];
  readonly monitors: readonly {
    readonly role?: string;
    readonly view: number;
    readonly primary: number | null;
    readonly backup: number | null;
    readonly inSync: boolean;
  }[];
}

const say = (text: string): void => console.log(`\n— ${text}`);

function start(kind: 'server' | 'monitor', id: number): void {
  const args = [KVRAFT, kind, String(id), '--config', config, '--log-level', 'error'];
  const name = `${kind} ${id}`;
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit'] });
  running.set(name, child);
  child.once('exit', (code) => {
    if (running.get(name) === child) broken ??= `${name} exited unexpectedly with code ${code}`;
  });
}

async function kill(kind: 'server' | 'monitor', id: number): Promise<void> {
  const child = running.get(`${kind} ${id}`);
  running.delete(`${kind} ${id}`);
  if (child === undefined) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

async function status(): Promise<Status> {
  const child = spawn(process.execPath, [KVRAFT, 'status', '--config', config, '--json'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let text = '';
  child.stdout.on('data', (chunk: Buffer) => (text += chunk.toString()));
  await once(child, 'close');
  return JSON.parse(text) as Status;
}

/** Waits until the current view satisfies the condition, and prints it. */
async function view(
  what: string,
  holds: (view: Status['monitors'][number]) => boolean,
): Promise<Status['monitors'][number]> {
  for (;;) {
    if (broken !== null) throw new Error(broken);
    const leading = (await status()).monitors.find(({ role }) => role === 'leader');
    if (leading !== undefined && holds(leading)) {
      const { view, primary, backup, inSync } = leading;
      console.log(
        `  ${what}: view ${view}, primary ${primary}, backup ${backup ?? 'none'}${inSync ? ', in sync' : ''}`,
      );
      return leading;
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

writeFileSync(
  config,
  JSON.stringify({
    engine: 'primary-backup',
    servers: [0, 1, 2].map((Id) => ({ Id, ClientPort: PORTS_FROM + Id, LogPort: PORTS_FROM + 100 + Id })),
    monitors: [0, 1, 2].map((Id) => ({ Id, Port: PORTS_FROM + 200 + Id })),
  }),
);

let client: Client | null = null;
try {
  say('starting three monitors and two servers');
  for (const id of [0, 1, 2]) start('monitor', id);
  for (const id of [0, 1]) start('server', id);
  const first = await view('two copies', ({ inSync }) => inSync);

  say('a client writes');
  client = await connect({ servers: [0, 1, 2].map((id) => `localhost:${PORTS_FROM + id}`) });
  await client.put('color', 'blue');
  await client.append('diary', 'one;');
  console.log(`  color is ${(await client.get('color'))?.string()}`);

  say(`killing the primary, server ${first.primary}; the client keeps writing`);
  await kill('server', first.primary ?? 0);
  await client.append('diary', 'two;');
  const second = await view('the backup took over', ({ primary }) => primary !== first.primary);
  console.log(
    `  color is still ${(await client.get('color'))?.string()}, the diary says ${(await client.get('diary'))?.string()}`,
  );

  say('adding a third server, which receives the full state and becomes the new backup');
  start('server', 2);
  await view('two copies again', ({ inSync }) => inSync);

  say(`killing server ${second.primary} as well`);
  await kill('server', second.primary ?? 0);
  await client.append('diary', 'three;');
  await view('the added server took over', ({ primary }) => primary === 2);
  console.log(`  the diary says ${(await client.get('diary'))?.string()}`);

  say('killing the lead monitor, which does not affect clients');
  const monitors = (await status()).monitors;
  await kill(
    'monitor',
    monitors.findIndex(({ role }) => role === 'leader'),
  );
  await client.append('diary', 'four;');
  console.log(`  the diary says ${(await client.get('diary'))?.string()}`);
} finally {
  await client?.close();
  for (const child of running.values()) child.kill('SIGKILL');
  rmSync(directory, { recursive: true, force: true });
}
