/**
 * The accepted differences between operating `kvraft redis-server` and Valkey. This is the only list of them: the documentation shows
 * the same texts. The tester fails on any other difference, and on a listed one that it no longer finds.
 */
import { DifferenceList } from './difference-list.ts';

export const differences = new DifferenceList({
  Durability: {
    text: 'kvraft syncs every write to its own files, and reports that as `appendfsync always`. It keeps the writes that Redis would lose in a crash or with `SHUTDOWN NOSAVE`.',
    cases: {
      default: 'appendfsync',
      reply: 'waitaof',
      data: 'SIGKILL SHUTDOWN-NOSAVE',
    },
  },
  'Deleted files': {
    text: 'Deleting a snapshot does not delete the data.',
    cases: { data: 'deleted-snapshot' },
  },
  'Append-only files': {
    text: 'The append-only file is a single file, which only [saves](#snapshots) update.',
    cases: { files: 'append-only' },
  },
  Signals: {
    text: 'kvraft ignores SIGUSR1, which kills Redis.',
    cases: { exit: 'SIGUSR1' },
  },
  'Replication and Cluster': {
    text: "kvraft has [its own replication](redis-replicas.md#differences-in-operation) and no Redis Cluster, so it lacks the commands for Redis's, and most parameters are absent or fixed.",
    cases: {
      'missing command': 'psync migrate restore-asking clusterscan client|import-source',
      reply: 'cluster|keyslot',
      'missing parameter':
        'cluster-* slot-* replica* slave* min-*-max-lag dual-* propagation-* import-mode bind-source-addr',
      'refused CONFIG SET':
        'cluster-* slot-* replica-* slave-* min-* dual-* propagation-* import-mode bind-source-addr',
      default: '*-serve-stale-data',
    },
  },
  'Data commands': {
    text: 'Modules and SWAPDB are missing. The database is part of the name of each key, so SWAPDB would have to rewrite them all.',
    cases: {
      'missing command': 'module|* swapdb',
    },
  },
  'Diagnostic commands': {
    text: 'DEBUG, COMMANDLOG, the reports of MEMORY and a few other tools for the internals of Redis are missing. COMMAND DOCS needs the names of commands.',
    cases: {
      'missing command': 'debug commandlog|* memory|* latency|graph lolwut pfdebug pfselftest script|debug',
      reply: 'command|docs',
      'missing parameter': 'commandlog-*',
      'refused CONFIG SET': 'commandlog-*',
    },
  },
  'Changes at run time': {
    text: 'TLS and the limit on clients change only with a restart, and CONFIG REWRITE is refused. CONFIG GET omits secrets and most details of TLS and sockets.',
    cases: {
      reply: 'config|rewrite',
      'missing parameter': 'tls-* unixsocket* enable-protected-configs rdma-* socket-mark-id',
      'refused CONFIG SET': 'tls-* protected-mode maxclients rdma-port',
      default: 'tls-auth-clients',
    },
  },
  Process: {
    text: 'CONFIG GET and CONFIG SET lack most parameters for the process and the log of Redis.',
    cases: {
      'missing parameter':
        '*cpulist always-show-logo availability-zone crash-* disable-thp extended-* hide-* ignore-warnings locale-* log* oom-* *proc-title* shutdown-* supervised syslog-*',
      'refused CONFIG SET':
        'availability-zone crash-* extended-* hide-* ignore-warnings locale-* log* oom-* proc-title-* shutdown-*',
    },
  },
  Tuning: {
    text: 'The parameters that tune the internals and files of Redis have no effect. CONFIG GET omits most of them until CONFIG SET gives them a value, which it does not validate.',
    cases: {
      'missing parameter':
        '*-max-listpack-* *-max-ziplist-* set-max-* list-compress-* hash-seed hll-* stream-* active* lazyfree-* jemalloc-* hz lfu-* maxmemory-samples maxmemory-eviction-* prefetch-* max-new-* mptcp repl-* aof-* auto-aof-* rdb* sanitize-* stop-writes-*',
      'accepted CONFIG SET': 'mptcp repl-mptcp rdbchecksum',
    },
  },
  'Fixed behavior': {
    text: 'CONFIG SET warns and changes nothing for the syncs, the threads, TCP, latency tracking and the time limit of scripts.',
    cases: {
      'ignored CONFIG SET':
        'appendfsync no-appendfsync-* activedefrag io-threads tcp-* latency-tracking lua-time-limit busy-reply-*',
      'missing parameter': 'lua-time-limit busy-reply-*',
      default: 'tcp-*',
    },
  },
  Limits: {
    text: 'kvraft has [its own limits](configuration.md#redis-limits) and defaults for clients, and records latency spikes by default.',
    cases: {
      default: 'client-*-buffer-limit maxclients proto-max-bulk-len latency-monitor-threshold',
      'missing parameter': 'maxmemory-clients',
      'refused CONFIG SET': 'client-query-buffer-limit maxmemory-clients proto-max-bulk-len',
      'ignored CONFIG SET': 'client-output-buffer-limit',
    },
  },
});
