// A replica process that appends every command to a list of lines. Its parent controls it over IPC.
import { openReplica, type OpenReplicaOptions } from 'kvraft/raft';

/** The calls that the parent process can make. */
export interface LedgerCalls {
  /** Appends a line and resolves with its index. */
  propose(line: string): Promise<number>;
  /** Returns all lines with a linearizable read. */
  lines(): Promise<string[]>;
  /** The number of snapshot restores since the process started. */
  restores(): Promise<number>;
  leader(): Promise<number | null>;
  voters(): Promise<readonly number[]>;
  waiting(): Promise<string>;
  /** Removes the replica with this ID from the group. */
  remove(id: string): Promise<void>;
  /** Closes the replica. The process must then exit by itself. */
  close(): Promise<void>;
}

export interface Request {
  readonly id: number;
  readonly name: keyof LedgerCalls;
  readonly line: string;
}

export interface Response {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: { readonly message: string; readonly outcome?: string };
}

const options = JSON.parse(process.argv[2] ?? '') as Omit<OpenReplicaOptions<number>, 'stateMachine'>;
let lines: string[] = [];
let restores = 0;

const replica = await openReplica({
  ...options,
  stateMachine: {
    apply: (command) => lines.push(command.toString()) - 1,
    snapshot: () => lines.join('\n'),
    restore(snapshot) {
      restores++;
      lines = snapshot.toString().split('\n');
    },
  },
});

const calls: LedgerCalls = {
  propose: (line) => replica.propose(line),
  lines: () => replica.read(() => [...lines]),
  restores: async () => restores,
  leader: async () => replica.leader,
  voters: async () => replica.status().voters.toSorted(),
  waiting: async () => replica.status().waiting,
  remove: (id) => replica.remove(Number(id)),
  close: () => replica.close(),
};

process.on('message', ({ id, name, line }: Request) => {
  const respond = (response: Omit<Response, 'id'>): void => {
    // Nothing else may keep the process alive once the replica is closed.
    process.send?.({ id, ...response }, () => name === 'close' && process.disconnect?.());
  };
  calls[name](line).then(
    (value) => respond({ value }),
    ({ message, outcome }: { message: string; outcome: string }) => respond({ error: { message, outcome } }),
  );
});
process.send?.({ id: 0 } satisfies Response);
