import { assert } from '#dist/base/assert.js';
import { Cluster } from './cluster-harness.ts';
import type { ClusterOptions } from './cluster-harness.ts';
import type { Tuning } from '#dist/replication/raft/config.js';
import {
  describeConfState,
  describeEntry,
  describeMember,
  describeMessage,
  describeReadState,
  describeSnapshot,
  describeSoftState,
} from '#dist/replication/raft/describe.js';
import { describeNode, describeRefusal } from './describe-node.ts';
import type { RawNode } from '#dist/replication/raft/raw-node.js';
import type { Ready } from '#dist/replication/raft/ready.js';
import { bytes, change } from './messages.ts';
import type { LogSketch } from './messages.ts';
import type { TestNode } from './node.ts';
import type { MemberId, Message } from '#dist/replication/raft/types.js';

/**
 * Runs scenario files: a line that starts with `> ` is a command, and the indented lines below it
 * are its output. Comments and blank lines are kept unchanged.
 *
 * Messages stay in flight until a command delivers them. The commands are:
 *
 *     cluster 1 2 3 learners 4 with electionTicks=10    new cluster
 *     cluster 1 2 3 log 1:1,1,2@3 2:1                   entry terms of each log; @ sets the current term
 *     server 4                                          a server that is not a member yet
 *     campaign 1 · tick 1 [times] · tick all [times]    `tick all` settles after each tick
 *     propose 1 text · change 1 +4 ~5 -2 · transfer 1 2 · read 2 · stepdown 1 · forget 2 · commit 1 2
 *     snapshots 1                                       streams the snapshots that a leader wants to send
 *     settle · deliver [which] · drop [which]           which: 1->2, 1->*, *->2 and/or the type of a message
 *     cut 1 2 · isolate 1 · partition 1 2 | 3 · heal
 *     crash 1 [writes] · restart 1 · disk 1 slow|fast · write 1 [writes] · store 1 · compact 1 index
 *     state [1 …] · log 1
 */
export function runTranscript(text: string): string {
  const transcript = new Transcript();
  const output: string[] = [];
  for (const line of text.split('\n')) {
    if (line.startsWith('  ')) continue;
    output.push(line);
    if (!line.startsWith('> ')) continue;
    const done = transcript.run(line.slice(2).trim());
    output.push(...(done.length === 0 ? ['ok'] : done).map((event) => `  ${event}`));
  }
  return output.join('\n');
}

class Transcript {
  #cluster: Cluster | null = null;
  #events: string[] = [];

  get cluster(): Cluster {
    assert(this.#cluster !== null, 'a transcript starts with `cluster`');
    return this.#cluster;
  }

  /** Executes one command and returns its events, one per line. */
  run(line: string): string[] {
    const [name = '', ...args] = line.split(/\s+/);
    this.#events = [];
    const command = commands[name];
    assert(command !== undefined, `no such command: ${line}`);
    command(this, args);
    return this.#events;
  }

  record(event: string): void {
    this.#events.push(event);
  }

  begin(options: ClusterOptions): void {
    const cluster = new Cluster(options);
    this.#cluster = cluster;
    cluster.onDeliver = (message) => this.record(describeMessage(message));
    for (const node of cluster.nodes) this.watch(node);
  }

  /** Records a node's non-message events: role and term changes, truncations, commits, configurations and reads. */
  watch(node: TestNode): void {
    const name = describeMember(node.id);
    let known = {
      commit: node.raw.commitIndex,
      conf: describeConfState(node.raw.confState()),
      softState: describeSoftState(node.raw),
    };
    node.onReady = (ready: Ready) => {
      const { raw } = node;
      const softState = describeSoftState(raw);
      if (softState !== known.softState) this.record(`${name} is ${softState} t${raw.term}`);
      if (ready.snapshot !== null) this.record(`${name} installs ${describeSnapshot(ready.snapshot)}`);
      const last = node.disk.baseIndex + node.disk.entries.length;
      const first = ready.entries[0];
      if (first !== undefined && first.index <= last) this.record(`${name} replaces ${first.index}..${last}`);
      if (raw.commitIndex !== known.commit) this.record(`${name} commits ${raw.commitIndex}`);
      const conf = describeConfState(raw.confState());
      if (conf !== known.conf) this.record(`${name} is in ${conf}`);
      for (const read of ready.readStates) this.record(`${name} may read ${describeReadState(read)}`);
      for (const to of ready.snapshotsWanted)
        this.record(`${name} wants a snapshot for ${describeMember(to)}`);
      known = { commit: raw.commitIndex, conf, softState };
    };
  }
}

const member = (text: string | undefined): MemberId => {
  assert(text !== undefined && /^\d+$/.test(text), `invalid member: ${text}`);
  return Number(text);
};

const times = (text: string | undefined): number => (text === undefined ? 1 : Number(text));

/** Builds a filter from a route (`1->2`, `*->2`), a message type, or both. No arguments match every message. */
function matcher(args: readonly string[]): (message: Message) => boolean {
  return (message) =>
    args.every((arg) => {
      const [from, to] = arg.split('->');
      if (to === undefined) return message.type === arg;
      return (from === '*' || Number(from) === message.from) && (to === '*' || Number(to) === message.to);
    });
}

/** `1:1,1,2@3`: server 1 has entries of terms 1, 1, 2 and is in term 3. */
function sketchOf(text: string): readonly [MemberId, LogSketch] {
  const [id, log = ''] = text.split(':');
  const [terms = '', term] = log.split('@');
  const list = terms === '' ? [] : terms.split(',').map(Number);
  return [member(id), term === undefined ? { terms: list } : { terms: list, term: Number(term) }];
}

function clusterOptions(args: readonly string[]): ClusterOptions {
  const sections: Record<string, string[]> = { voters: [], learners: [], log: [], with: [] };
  let section = 'voters';
  for (const arg of args) {
    if (arg in sections) section = arg;
    else sections[section]?.push(arg);
  }
  const tuning = Object.fromEntries(
    (sections['with'] ?? []).map((pair) => [pair.split('=')[0], Number(pair.split('=')[1])]),
  );
  return {
    voters: (sections['voters'] ?? []).map(member),
    learners: (sections['learners'] ?? []).map(member),
    logs: Object.fromEntries((sections['log'] ?? []).map(sketchOf)),
    tuning: tuning as Partial<Tuning>,
  };
}

/** Calls a core, and records the result if it is a refusal. */
function call(transcript: Transcript, id: string | undefined, action: (raw: RawNode) => unknown): void {
  const result = transcript.cluster.call(member(id), action);
  if (result === false) transcript.record('refused');
  else if (typeof result === 'string') transcript.record(describeRefusal(result as 'invalid'));
}

type Command = (transcript: Transcript, args: readonly string[]) => void;

const commands: Readonly<Record<string, Command>> = {
  cluster: (transcript, args) => transcript.begin(clusterOptions(args)),
  server: (transcript, [id]) => transcript.watch(transcript.cluster.addServer(member(id))),
  campaign: (transcript, [id]) => call(transcript, id, (raw) => raw.campaign()),
  tick: (transcript, [id, count]) => {
    if (id === 'all') transcript.cluster.tickAll(times(count));
    else transcript.cluster.tick(member(id), times(count));
  },
  propose: (transcript, [id, ...text]) =>
    call(transcript, id, (raw) => raw.propose(bytes(text.join(' ')), 0)),
  change: (transcript, [id, ...steps]) =>
    call(transcript, id, (raw) => raw.proposeConfChange(change(...steps), 0)),
  transfer: (transcript, [id, to]) => call(transcript, id, (raw) => raw.transferLeadership(member(to))),
  read: (transcript, [id]) => transcript.record(`read #${transcript.cluster.read(member(id))}`),
  stepdown: (transcript, [id]) => call(transcript, id, (raw) => raw.stepDown()),
  forget: (transcript, [id]) => call(transcript, id, (raw) => raw.forgetLeader()),
  commit: (transcript, [id, to]) => call(transcript, id, (raw) => raw.sendCommit(member(to))),
  snapshots: ({ cluster }, [id]) => cluster.sendSnapshots(cluster.node(member(id))),
  settle: ({ cluster }) => cluster.settle(),
  deliver: ({ cluster }, args) => {
    const wanted = matcher(args);
    // Deliver only the messages in flight now, not the ones that they cause.
    for (const message of cluster.inFlight.filter(wanted)) cluster.deliverOne((other) => other === message);
  },
  drop: (transcript, args) => {
    for (const message of transcript.cluster.drop(matcher(args)))
      transcript.record(`lost ${describeMessage(message)}`);
  },
  cut: ({ cluster }, [a, b]) => cluster.cut(member(a), member(b)),
  isolate: ({ cluster }, [id]) => cluster.isolate(member(id)),
  partition: ({ cluster }, args) => {
    const groups = args.join(' ').split('|');
    cluster.partition(...groups.map((group) => group.trim().split(/\s+/).map(member)));
  },
  heal: ({ cluster }) => cluster.heal(),
  crash: ({ cluster }, [id, writes]) => cluster.crash(member(id), writes === undefined ? 0 : Number(writes)),
  restart: (transcript, [id]) => {
    transcript.cluster.restart(member(id));
    transcript.record(describeNode(transcript.cluster.raw(member(id))));
  },
  disk: ({ cluster }, [id, speed]) => {
    const node = cluster.node(member(id));
    node.autoDisk = speed === 'fast';
    if (node.autoDisk) node.completeWrites();
  },
  write: ({ cluster }, [id, count]) =>
    cluster.node(member(id)).completeWrites(count === undefined ? undefined : Number(count)),
  store: ({ cluster }, [id]) => cluster.node(member(id)).storeState(),
  compact: ({ cluster }, [id, index]) => cluster.node(member(id)).compact(times(index)),
  state: (transcript, args) => {
    const ids = args.length > 0 ? args.map(member) : transcript.cluster.ids;
    for (const id of ids) {
      const node = transcript.cluster.node(id);
      transcript.record(node.isUp ? describeNode(node.raw) : `${describeMember(id)} is down`);
    }
  },
  log: (transcript, [id]) => {
    const raw = transcript.cluster.raw(member(id));
    for (const entry of raw.entries(raw.firstIndex, raw.lastIndex + 1))
      transcript.record(describeEntry(entry));
  },
};
