import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openReplica } from 'kvraft/raft';
import { freePorts } from '../../../support/ports.ts';
import { Ledger } from '../ledger.ts';
import { saveFolders } from './save.ts';

/** Records a `kvraft/raft` replica with some lines in its snapshot and others in its log. */
export async function recordLibrary(file: string): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'kvraft-record-'));
  const [port = 0] = await freePorts(1);
  const options = { id: 0, servers: [{ id: 0, port }], dataDir: join(root, 'library-0') };
  try {
    const before = await openReplica({ ...options, stateMachine: new Ledger() });
    for (const line of ['in the snapshot', 'этот тоже']) await before.propose(line);
    await before.close();
    const replica = await openReplica({ ...options, stateMachine: new Ledger() });
    await replica.propose('in the log alone');
    // No write is in progress, so a copy is equivalent to a kill.
    const about = 'A replica of a custom state machine, killed while idle.';
    await saveFolders(file, about, root, { servers: [{ Id: 0 }] });
    await replica.close();
  } finally {
    rmSync(root, { recursive: true });
  }
}
