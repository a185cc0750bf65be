import { createPrng } from '#dist/base/prng.js';
import type { InitialState, Tuning } from '#dist/replication/raft/config.js';
import {
  checkDurable,
  checkLog,
  checkNode,
  checkStep,
  summaryOf,
} from '#dist/verification/invariants/raft-node.js';
import type { NodeSummary } from '#dist/verification/invariants/raft-node.js';
import type { RawNode } from '#dist/replication/raft/raw-node.js';
import { TestNode, testTuning } from './node.ts';
import type { AppliedState, Environment } from './node.ts';
import { initialOf, vote } from './messages.ts';
import type { LogSketch } from './messages.ts';
import type { MemberId, Message } from '#dist/replication/raft/types.js';

/** One core whose peers are simulated by the test. `step` delivers messages, and `take` returns the sent ones. */
export class Solo {
  readonly node: TestNode;
  #sent: Message[] = [];

  constructor(id: MemberId, initial: InitialState, tuning: Partial<Tuning> = {}, seed = 1) {
    const { hardState, baseIndex, baseTerm, entries, confState, appliedIndex } = initial;
    const before = entries[appliedIndex - baseIndex - 1];
    const applied: AppliedState = {
      index: appliedIndex,
      term: before?.term ?? baseTerm,
      stampMs: before?.stampMs ?? 0,
      hash: 0,
    };
    const disk = { hardState, baseIndex, baseTerm, entries: [...entries], confState, applied };
    this.node = new TestNode(id, disk, createPrng(seed), { ...testTuning, ...tuning }, this.#environment());
  }

  #environment(): Environment {
    let before: NodeSummary | null = null;
    const observe = (raw: RawNode): void => {
      checkNode(raw);
      checkLog(raw);
      if (before !== null) checkStep(before, raw);
      before = summaryOf(raw);
    };
    return {
      observe,
      restarted: (raw) => {
        before = null;
        observe(raw);
      },
      sent: (message, disk) => {
        checkDurable(message, disk);
        this.#sent.push(message);
      },
      applied: () => {},
      installed: () => {},
      stateOf: ({ index, term, stampMs }) => ({ index, term, stampMs, hash: 0 }),
      readConfirmed: () => {},
    };
  }

  get raw(): RawNode {
    return this.node.raw;
  }

  /** Delivers the messages and returns the messages sent in response. */
  step(...messages: readonly Message[]): Message[] {
    for (const message of messages) this.node.receive(message);
    return this.take();
  }

  tick(times = 1): Message[] {
    for (let i = 0; i < times; i++) this.node.call((raw) => raw.tick());
    return this.take();
  }

  /** Ticks until the condition holds, for at most three maximal election timeouts. Returns the sent messages. */
  tickUntil(holds: (raw: RawNode) => boolean): Message[] {
    const sent: Message[] = [];
    for (let i = 0; i < 3 * testTuning.electionTicks * 2 && !holds(this.raw); i++) sent.push(...this.tick());
    return sent;
  }

  /** Returns the messages sent since the last call. */
  take(): Message[] {
    return this.#sent.splice(0);
  }
}

/** Creates a core for a cluster of voters, restarted from the given log. */
export const soloOf = (
  id: MemberId,
  voters: readonly MemberId[],
  sketch: LogSketch = { terms: [] },
  tuning: Partial<Tuning> = {},
): Solo => new Solo(id, initialOf(voters, sketch), tuning);

/** Makes a core win the next election with all votes, and discards the messages that it sent. */
export function lead(solo: Solo): void {
  const others = [...solo.raw.confState().voters].filter((member) => member !== solo.raw.id);
  solo.node.call((raw) => raw.campaign());
  for (const preVote of [true, false]) {
    // A pre-vote response carries the requested term.
    const term = solo.raw.role === 'pre-candidate' ? solo.raw.term + 1 : solo.raw.term;
    for (const member of others) {
      if (solo.raw.role !== 'leader') solo.step(vote(member, solo.raw.id, term, { preVote }));
    }
  }
  solo.take();
  if (solo.raw.role !== 'leader') throw new Error(`member ${solo.raw.id} is ${solo.raw.role}, not leader`);
}

/** Filters messages by type. */
export function ofType<T extends Message['type']>(
  messages: readonly Message[],
  type: T,
): Extract<Message, { type: T }>[] {
  return messages.filter((message): message is Extract<Message, { type: T }> => message.type === type);
}
