/** The leader assigns the votes of servers that enlist, crash and return. The simulator checks Raft's invariants throughout. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serverOf } from '../../../replication/raft/types.ts';
import { DOWN_AFTER_MS, REMOVE_AFTER_MS } from '../../../replication/replica/members/vote-policy.ts';
import { defaultReplicaOptions as replica } from '../../../replication/replica/options.ts';
import type { SimServer } from '../sim-server.ts';
import { Stage } from './stage.ts';

const SETTLE_MS = DOWN_AFTER_MS + 5_000;

class EnlistingStage extends Stage {
  readonly #replicasMin: number;

  constructor(seed: number, newcomers: number, replicasMin = 0) {
    super(seed, { servers: 1, newcomers, replica, mixesReleases: false, segmentBytes: 1_048_576 });
    this.#replicasMin = replicasMin;
    this.startAll();
    this.enlist(this.server(0));
  }

  /** The voters and the spares, as in `0 1 2 | 3`. */
  get roles(): string {
    const conf = this.cluster.leader()?.open?.replica.node.confState();
    if (conf === undefined || conf.votersOutgoing.length > 0) return '';
    return [...conf.voters.map(serverOf).sort(), '|', ...conf.learners.map(serverOf).sort()].join(' ');
  }

  reach(roles: string, limitMs = SETTLE_MS): void {
    this.until(`the roles are ${roles}`, () => this.roles === roles, limitMs);
  }

  enlist(server: SimServer, copy = false): void {
    const { serverId, endpoints: place, isOutside: isNew } = server;
    const change = {
      kind: 'enlist',
      server: serverId,
      place,
      copy,
      replicasMin: this.#replicasMin,
      isNew,
    } as const;
    let state = '';
    const hear = (answer: { state: string }): void => void (state = answer.state);
    const isDone = (): boolean => state === 'done';
    for (; !isDone(); this.run(20)) {
      assert.notEqual(state, 'refused');
      const leader = this.leader();
      const deadlineMs = (leader.process?.clock.monotonicMs() ?? 0) + 200;
      leader.run(() => leader.open?.replica.engine.changeMembers(change, deadlineMs, hear));
    }
  }

  join(server: SimServer, copy = false): void {
    this.enlist(server, copy);
    this.cluster.joinAfter(server, 0);
    this.until(`server ${server.id} has joined`, () => this.roles.includes(String(server.id)));
  }
}

test('votes follow the servers that come, stop and go', () => {
  const stage = new EnlistingStage(1, 5);
  const server = (id: number): SimServer => stage.server(id);
  stage.join(server(1));
  stage.join(server(2), true);
  stage.run(SETTLE_MS);
  assert.equal(stage.roles, '0 | 1 2');
  stage.join(server(3));
  stage.reach('0 1 3 | 2');
  stage.join(server(4));
  stage.run(SETTLE_MS);
  assert.equal(stage.roles, '0 1 3 | 2 4', 'an idle follower is not down');
  stage.enlist(server(0), true);
  stage.reach('1 3 4 | 0 2', 1_000);
  stage.enlist(server(0));
  const lost = stage.leader();
  const staying = [1, 3, 4].filter((id) => id !== lost.id).join(' ');
  lost.crash();
  stage.run(DOWN_AFTER_MS - 100);
  assert.equal(stage.roles, '1 3 4 | 0 2', 'a new leader gives the others time');
  stage.reach(`0 ${staying} | ${[lost.id, 2].sort().join(' ')}`);
  stage.enlist(server(5));
  stage.run(REMOVE_AFTER_MS + SETTLE_MS);
  assert.equal(stage.roles, `0 ${staying} | 2`);
  const { entries } = stage.leader().open!.addressBook;
  assert.deepEqual([entries.has(lost.id), entries.has(5)], [false, false]);
  assert.deepEqual(entries.get(2), { at: server(2).endpoints, copy: true, voting: { replicasMin: 0 } });
  stage.cluster.joinAfter(server(5), 0);
  stage.run(SETTLE_MS);
  assert.equal(stage.roles, `0 ${staying} | 2`, 'a forgotten server must enlist again');
});

test('a sole voter that must not vote passes its vote and the leadership on', () => {
  const stage = new EnlistingStage(2, 1);
  stage.join(stage.server(1));
  stage.enlist(stage.server(0), true);
  stage.reach('1 | 0');
  stage.until('it has handed over', () => stage.server(1).leads, 100);
});

test('a rebuilt server keeps its role', () => {
  const stage = new EnlistingStage(3, 3);
  for (const id of [1, 2, 3]) stage.join(stage.server(id), id === 3);
  stage.reach('0 1 2 | 3');
  for (const server of [stage.server(2), stage.server(3)]) {
    stage.rebuild(server);
    const hasReturned = (): boolean =>
      stage.cluster.leader()?.open?.replica.engine.members.includes(server.member) === true;
    stage.until('the new incarnation is a member', hasReturned);
    stage.reach('0 1 2 | 3');
  }
});

test('under random crashes, the number of voters only grows, and running servers get the votes', () => {
  for (let seed = 1; seed <= 6; seed++) {
    const replicasMin = seed % 3;
    const stage = new EnlistingStage(seed, 5, replicasMin);
    const { prng, servers } = stage;
    const counts = [1];
    stage.cluster.onChange = ({ open }) => {
      const { node } = open?.replica ?? {};
      if (node === undefined || node.commitIndex < stage.cluster.commitIndex) return;
      const { length } = node.confStateAt(node.commitIndex).voters;
      if (length !== counts.at(-1)) counts.push(length);
    };
    const work = stage.clients.append({ clients: 2, thinkMs: 200 });
    for (const newcomer of servers.slice(1)) {
      stage.join(newcomer);
      stage.enlist(servers[prng.below(newcomer.id)]!, prng.chance(0.3));
      stage.run(prng.below(100));
      const victims = servers.filter(({ isOutside }) => !isOutside && prng.chance(0.4));
      for (const victim of victims) victim.crash();
      stage.run(prng.below(2 * DOWN_AFTER_MS));
      for (const victim of victims) victim.start();
      work.progress(3);
    }
    for (const server of servers) stage.enlist(server);
    stage.run(SETTLE_MS);
    const lost = stage.leader();
    lost.crash();
    stage.run(SETTLE_MS);
    assert.match(stage.roles, new RegExp(`\\|.* ${lost.id}`), `seed ${seed}`);
    assert.match(counts.join(' '), [/^1 3$/, /^1( 2)? 3$/, /^1( 2)?( 3)? 5$/][replicasMin]!, `seed ${seed}`);
    lost.start();
    work.stop();
    stage.run(SETTLE_MS);
    work.check();
  }
});
