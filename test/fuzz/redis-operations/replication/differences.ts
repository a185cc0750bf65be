/**
 * The accepted differences between a deployment of `kvraft redis-server` and one of Valkey, beyond those of a single server. This is the
 * only list of them: the manual shows the same texts.
 *
 * A subject has the form `step/replicas/name`. The step is a point in an action, and the name is that of a server, a command or a field.
 * Each action begins with A as the master, and B and C as its replicas. X, Y and Z are the Sentinels.
 */
import { DifferenceList } from '../difference-list.ts';

export const differences = new DifferenceList({
  'Failover without Sentinels': {
    text: 'While the primary of three servers is down, a replica is the master, and accepts writes.',
    costs: { 'more power': 'it lasts until the primary returns, which then has those writes' },
    cases: {
      role: { 'primary-down/2/B': 'master of C', 'primary-down/2/C': 'replica of B' },
      write: { 'primary-down/2/B': 'ok at B C' },
    },
  },
  'No quorum': {
    text: 'A server without a leader closes the connections that use data, whatever `replica-serve-stale-data` says. That includes a primary without most of its [voters](#voters), which then reports itself as a replica, and a replica whose password has been removed.',
    costs: {
      'less availability': 'a write could be lost there, and a read could miss an acknowledged one',
    },
    cases: {
      role: { 'replicas-down/2/A fewer-replicas/1/A': 'replica without a link' },
      read: { 'primary-down/1/B revoked/?/B replicas-down/2/A fewer-replicas/1/A': 'closed' },
      write: { 'replicas-down/2/A': 'closed' },
    },
  },
  'Promotion without a quorum': {
    text: 'Without a leader, REPLICAOF NO ONE is refused, and the error names `kvraft recover`.',
    costs: { 'less availability': 'the server can lack acknowledged writes' },
    cases: { reply: { 'promote/1/B': '-ERR' }, question: { 'promote/1/B': 'kvraft recover' } },
  },
  Copies: {
    text: 'While its master runs, a replica refuses REPLICAOF NO ONE. After a restart without `replicaof`, it stays a member, and refuses data commands. Both errors name [`kvraft detach`](#make-a-copy). A copy with writes of its own joins again only after `kvraft settle`.',
    costs: {
      'less availability': 'a wrong guess would split the writes of an application, or discard them',
    },
    cases: {
      reply: { 'no-one/?/B': '-ERR' },
      role: { 'without-replicaof/?/A': 'master of B*', 'without-replicaof/?/B': 'replica without a link' },
      read: { 'without-replicaof/?/B': 'MASTERDOWN' },
      write: { 'without-replicaof/?/B': 'MASTERDOWN' },
      question: { 'no-one/?/B without-replicaof/?/B': 'kvraft detach', 'rejoin/?/B': 'kvraft settle' },
    },
  },
  'Empty primary': {
    text: 'A primary that has lost its volume gets the data back from its replicas, instead of emptying them.',
    cases: { data: { 'empty-primary/2/?': ':1' } },
  },
  'Writable replicas': {
    text: 'With `replica-read-only no`, the writes and messages to a replica reach all servers.',
    costs: { 'more power': 'Redis loses such writes at the next full synchronization' },
    cases: { write: { 'writable/?/B': 'ok at A B*' } },
  },
  Chains: {
    text: 'Every replica gets its data from the master, and reports that one, even if its `replicaof` leads to another replica.',
    cases: {
      role: {
        ...{ 'chained/2/A': 'master of B C', 'chained/2/C': 'replica of A' },
        ...{ 'failed-over/2/B': 'master of A C', 'failed-over/2/C': 'replica of B' },
      },
    },
  },
  'Users and scripts': {
    text: 'These belong to the whole cluster. ACL SETUSER and SCRIPT LOAD reach all servers, even from a read-only replica.',
    costs: {
      'more power':
        "a user or a script must survive a failover, and a replica's administrator can read its `masterauth` in Redis too",
    },
    cases: { reach: { 'acl-setuser/?/? script-load/?/?': 'ok at A B*' } },
  },
  'Own rules of a replica': {
    text: "A user that only a replica's file has cannot log in, and a read-only replica refuses SCRIPT FLUSH.",
    costs: { 'less availability': "both would affect the primary's clients" },
    cases: { read: { 'own-user/?/B': 'WRONGPASS' }, reach: { 'replica/1/script|flush': 'READONLY' } },
  },
  Settings: {
    text: '[Some settings](#whose-configuration-counts) apply to the whole cluster, so CONFIG SET changes them everywhere at the master, and nowhere at a read-only replica. CLIENT KILL at the master also closes the connections of the other servers.',
    costs: { 'more power': "only the master's administrator has it" },
    cases: {
      reach: { 'config-set-timeout/?/A client-kill/?/A': 'ok at A B*', 'config-set-timeout/?/B': 'ok' },
    },
  },
  'Required replicas': {
    text: "A replica's `min-replicas-to-write` applies to the master too.",
    costs: { 'less availability': 'a stricter rule is never ignored' },
    cases: {
      role: { 'strict-replica-down/1/A': 'replica without a link' },
      read: { 'strict-replica-down/1/A': 'closed' },
      write: { 'strict-replica-down/1/A': 'NOREPLICAS' },
    },
  },
  'Replicas of Redis': {
    text: 'Redis and Valkey cannot be replicas of kvraft, which rejects their REPLCONF and has no PSYNC.',
    cases: { reply: { 'A-REPLCONF-*': '-ERR' } },
  },
  Monitoring: {
    text: "INFO lacks the fields about Redis's backlog, its buffers and its second replication id, and a replica without a vote reports the priority 0. CONFIG GET omits `min-replicas-max-lag`.",
    cases: {
      field: {
        '*/?/repl_backlog_* */?/replicas_* */?/master_replid2 */?/second_repl_offset': 'absent',
        'replica/1/slave_priority': '0',
      },
      directive: { 'replica/2/min-*-max-lag': 'absent' },
    },
  },
  CKQUORUM: {
    text: 'SENTINEL CKQUORUM also fails if too few servers are left for a failover.',
    cases: { Sentinel: { 'master-down/?/?': '-NOQUORUM master ? 2' } },
  },
  'Commands of a Sentinel': {
    text: 'A Sentinel has no COMMAND, and only the subcommands of ACL and CLIENT that describe connections. It lacks SENTINEL DEBUG, INFO-CACHE and SIMULATE-FAILURE, and the fields about its links. It refuses SENTINEL FLUSHCONFIG and CONFIG SET, because it never writes its configuration. SENTINEL CONFIG GET omits the password and the log level.',
    cases: {
      'missing command':
        'sentinel/?/acl|* sentinel/?/client|* sentinel/?/command|* sentinel/?/sentinel|debug sentinel/?/sentinel|info-cache* sentinel/?/sentinel|simulate-failure',
      reply: { 'sentinel/?/sentinel|flushconfig sentinel/?/config-set': '-ERR' },
      field: {
        'sentinel-*/?/*link-[dpr]* sentinel-*/?/last-ping-sent sentinel-*/?/role-reported-time': 'absent',
      },
      directive: { 'sentinel/2/sentinel-pass sentinel/2/loglevel': 'absent' },
    },
  },
});
