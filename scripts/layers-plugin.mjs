// The lint rule `layers/direction`, which the build also runs (layers.json). The compiler enforces which of the layers in
// `src/` can import which, and this rule the finer boundaries within and across them. Paths are relative to `src/`.
import { dirname, relative, resolve, sep } from 'node:path';

const replication = (...names) => names.map((name) => `replication/${name}`);
const server = (...names) => names.map((name) => `server/${name}`);
const verification = (...names) => names.map((name) => `verification/${name}`);
const migrating = ['common/tls', 'api', 'client', 'state', 'backup', 'migration'];
const storage = ['storage/wal', 'storage/store'];
const serving = server('service', 'listeners', 'protocols');

/**
 * What each directory can import besides itself, `base/` and `common/`; parentheses allow only types. A file belongs to the
 * longest name that contains it, as an importer and when it is imported. Files in no listed directory can import anything.
 */
const uses = {
  base: [],
  common: [],
  'common/tls': [],
  api: [],
  client: ['common/tls', 'api'],
  'client/adapters': ['api', 'client'],
  'storage/wal': [],
  'storage/store': ['storage/wal'],
  'replication/raft': [],
  'replication/primary-backup': ['replication/raft', '(storage/store)'],
  'replication/net': ['common/tls', ...replication('raft', 'primary-backup')],
  'replication/replica': [...storage, ...replication('raft', 'primary-backup', 'net')],
  state: ['api', '(storage/store)'],
  'server/service': ['api', 'state', 'replication/replica'],
  'server/listeners': ['common/tls', 'api', 'state', 'server/service'],
  'server/protocols': ['common/tls', 'api', 'state', ...serving],
  server: ['common/tls', 'api', 'state', ...storage, ...replication('raft', 'net', 'replica'), ...serving],
  'server/embedded': ['api', 'client', 'server', ...serving],
  'server/library': ['common/tls', 'client', 'server', ...storage, ...replication('raft', 'net', 'replica')],
  backup: ['api', 'client', 'state', '(storage/store)', 'storage/wal/node-vfs.ts', 'backup/archive'],
  'backup/archive': [
    ...['api', 'client', 'state', 'backup', '(replication/raft)'],
    ...['storage/store', 'replication/replica'],
  ],
  migration: ['api', 'state', 'backup'],
  'migration/aof': [
    ...[...migrating, 'migration/rdb', 'migration/redis', 'backup/archive', '(storage/store)'],
    'server/protocols/redis/wire/resp-parser.ts',
  ],
  'migration/load': [...migrating, 'migration/aof', 'migration/rdb'],
  'migration/etcd': [...migrating, 'server/protocols/etcd/'],
  'migration/rdb': migrating,
  'migration/redis': [...migrating, 'migration/rdb', 'server/protocols/redis/dispatch.ts'],
  'migration/redis/export': [
    ...[...migrating, 'migration/redis', 'backup/archive'],
    ...['(replication/raft)', '(storage/store)', 'replication/replica/log/log-export.ts'],
  ],
  'verification/invariants': replication('raft', 'primary-backup'),
  'verification/linearizability': [],
  'verification/generators': ['api', 'state'],
  'verification/tester': ['common/tls', 'api', 'server/protocols/text/wire/', 'verification/linearizability'],
  'verification/sim': [
    ...['api', 'client', 'state', ...serving],
    ...storage,
    ...replication('raft', 'primary-backup', 'net', 'replica'),
    ...verification('generators', 'invariants', 'linearizability'),
  ],
  'verification/testing': ['api', 'client', 'state', ...serving, ...verification('sim', 'linearizability')],
  'web/ui': [],
  'web/console': [
    'web/ui',
    '(api)',
    'api/collections/',
    'api/export/',
    'api/transfer/',
    'api/access-edits.ts',
    'api/http/rules.ts',
    'api/session-keys.ts',
    '../examples/bull-board/README.md',
  ],
  'web/lab': ['api', 'state', ...replication('raft', 'net', 'replica'), 'verification/sim'],
  'web/lab/page': ['web/ui', 'web/lab', 'verification/sim/manual/'],
};

/**
 * The directories and files of each of these layers, from the bottom up. Each can import only those before it, even for types.
 * The build checks every layer in this table.
 */
export const ORDERS = {
  'replication/replica': [
    ...[
      'options.ts',
      'replicator.ts',
      'replica-status.ts',
      'log',
      'traces',
      'members',
      'integrity',
      'snapshots',
    ],
    ...['space', 'fitness', 'stalls', 'time', 'apply', 'requests', 'engines'],
    ...['peer-handler.ts', 'assemble.ts', 'replica.ts', 'open', 'recovery'],
  ],
  state: [
    ...[
      'options.ts',
      'format',
      'commands.ts',
      'access',
      'values',
      'pages',
      'history',
      'cluster',
      'leases',
      'keys',
    ],
    ...[
      'past',
      'sessions',
      'eviction',
      'usage',
      'txn',
      'redis',
      'saved',
      'backup',
      'machine',
      'frozen',
      'fatal',
    ],
  ],
  server: [
    ...['service', 'listeners', 'protocols', 'host', 'config', 'security', 'metrics', 'status', 'problems'],
    ...['recovery', 'peers', 'members', 'integrity', 'space', 'cluster', 'admin', 'ports', 'runtime'],
    ...['pod', 'embedded', 'library'],
  ],
  operations: [
    'refused.ts',
    'change.ts',
    'config',
    'admin',
    'serve',
    'image',
    'install',
    'secure',
    'recover',
    'redis-server',
    'redis-sentinel',
  ],
  cli: [
    ...['terminal', 'memory', 'program', 'connection', 'keys', 'access', 'backup', 'migration', 'shell'],
    ...['serve', 'setup', 'admin', 'recover', 'diagnosis', 'space', 'verify', 'soak', 'registry'],
    ...['main.ts', 'client-main.ts', 'server-main.ts', 'server-launcher.ts'],
  ],
};

/** Raft internals. Primary/backup shares only the log and its replication. */
const RAFT_INTERNALS = /^replication\/raft\/(step[\w-]*|raw-node|raft|election|index)\.ts$/;

/** The parts of a running state machine. Backups and migrations use `KvStateMachine`, its change feed and the stored formats. */
const MACHINE_PARTS =
  /^state\/(machine\/parts\.ts|keys\/key-space\.ts|pages\/page-cache\.ts|values\/value-storage\.ts|(txn|leases|sessions|history|past)\/)/;

/** The modules that send requests to a peer port. */
const PEER_CLIENTS = /^(replication\/net|server\/peers)\/admin-client\.ts$/;

/**
 * The only modules of the state machine and the service that protocols and listeners can import. None of them holds the
 * state of the store, so every request has to go through the service and its policy. A new module is refused until it is listed here.
 */
const openToProtocols = {
  state: [
    ...['commands', 'format/change-event', 'format/records', 'format/expiry', 'format/key-sizes'],
    ...['keys/range', 'past/key-changes', 'txn/select-keys', 'access/access', 'access/permissions'],
    ...['access/key-patterns', 'backup/format', 'backup/writer'],
    ...[
      'redis/table',
      'redis/command',
      'redis/command-names',
      'redis/arguments',
      'redis/descriptions',
      'redis/pubsub',
    ],
    ...['redis/dry-run', 'redis/flags', 'redis/key-spec', 'redis/port-commands', 'redis/cursors/format'],
  ],
  'server/service': [
    ...[
      'kv-service',
      'admin',
      'access/gate',
      'access/principal',
      'access/peer',
      'access/login',
      'access/login-tokens',
    ],
    ...['watch/watch', 'watch/pages', 'watch/read-scope', 'watch/transaction-reader'],
    ...['redis/clients', 'redis/subscriptions', 'redis/tracker', 'redis/waiters'],
  ],
};

const longestFirst = Object.keys(uses).sort((a, b) => b.length - a.length);
const directoryOf = (path) => longestFirst.find((name) => path.startsWith(`${name}/`));
/** The directory of a protocol's parsers and formatters, which import nothing else of the server. */
const codecsOf = (path) => /^server\/protocols\/[^/]+\/wire\//.exec(path)?.[0];

/** Returns why the import is refused, or undefined if it is allowed. */
function refusal(importer, target, isType) {
  const [from, to] = [directoryOf(importer), directoryOf(target)];
  for (const [layer, order] of Object.entries(ORDERS)) {
    if (!importer.startsWith(`${layer}/`) || !target.startsWith(`${layer}/`)) continue;
    const [own, other] = [importer, target].map((path) => path.slice(layer.length + 1).split('/')[0]);
    const unlisted = [own, other].find((name) => !order.includes(name));
    if (unlisted !== undefined) return `${layer}/${unlisted} is missing from ORDERS`;
    if (order.indexOf(own) < order.indexOf(other)) return `${layer}/${own} is below ${layer}/${other}`;
  }
  if (/^(cli|operations)\/(?!admin\/peer-)/.test(importer) && PEER_CLIENTS.test(target))
    return 'commands reach a peer port only through operations/admin/';
  if (from === undefined || to === 'base' || to === 'common') return undefined;
  if (from === 'replication/primary-backup' && RAFT_INTERNALS.test(target))
    return 'primary/backup shares only the log and its replication with Raft';
  if (/^(backup|migration)\//.test(importer) && MACHINE_PARTS.test(target))
    return 'backups and migrations use the state machine only through its public methods';
  if (codecsOf(importer) !== undefined && target.startsWith('server/') && codecsOf(target) === undefined)
    return 'the codecs of a protocol import nothing else of the server';
  const open = ['server/protocols', 'server/listeners'].includes(from) ? openToProtocols[to] : undefined;
  if (open?.some((name) => target === `${to}/${name}.ts`) === false)
    return 'protocols and listeners reach the store only through server/service/kv-service.ts';
  const allows = (name) =>
    /(\/|\.ts|\.md)$/.test(name) ? target.startsWith(name) : name === to || (isType && name === `(${to})`);
  return from === to || uses[from].some(allows)
    ? undefined
    : `imports go one way, and ${from} cannot use this`;
}

const direction = {
  create(context) {
    const inSource = (file) => relative(resolve(context.cwd, 'src'), file).replaceAll(sep, '/');
    const check = (node) => {
      const path = node.source?.value;
      if (typeof path !== 'string' || !/^[.#]/.test(path)) return;
      const isType = node.importKind === 'type' || node.exportKind === 'type';
      const reason = path.startsWith('#')
        ? 'only tests import the build output and the test support'
        : refusal(inSource(context.filename), inSource(resolve(dirname(context.filename), path)), isType);
      if (reason !== undefined)
        context.report({ node, message: `${reason} (see scripts/layers-plugin.mjs)` });
    };
    const checkProperty = (node) => {
      if ((node.name ?? node.value) === 'internals')
        context.report({ node, message: 'only tests use the internals of the state machine' });
    };
    return {
      MemberExpression: ({ property }) => checkProperty(property),
      'ObjectPattern > Property': ({ key }) => checkProperty(key),
      ImportDeclaration: check,
      ImportExpression: check,
      ExportNamedDeclaration: check,
      ExportAllDeclaration: check,
    };
  },
};

export default { meta: { name: 'layers' }, rules: { direction } };
