// Lint rules, including the allowed direction of imports.

/**
 * The directories that each directory of `src/` may import from; parentheses allow only types. The longest
 * matching name applies. Unlisted directories, such as `cli`, may import anything that does not import them.
 */
const uses = {
  'web/ui': [],
  'web/console': ['web/ui', 'base'],
  base: [],
  tls: ['base'],
  raft: ['base'],
  'primary-backup': ['base', 'raft', '(store)'],
  kv: ['base', '(store)'],
  wal: ['base', 'raft'],
  store: ['base', 'raft', 'wal'],
  net: ['base', 'tls', 'raft', 'primary-backup'],
  replica: ['base', 'raft', 'primary-backup', 'wal', 'store', 'net'],
  wire: ['base', 'kv'],
  'protocols/*/wire': ['base', 'kv', 'wire'],
  service: ['base', 'kv', 'replica', 'wire'],
  listeners: ['base', 'tls', 'kv', 'wire', 'service'],
  protocols: ['base', 'tls', 'kv', 'wire', 'service', 'listeners'],
  client: ['base', 'tls', 'wire', 'protocols/rpc/wire'],
  server: [
    'base',
    'tls',
    'raft',
    'kv',
    'wal',
    'store',
    'net',
    'replica',
    'wire',
    'service',
    'listeners',
    'protocols',
  ],
  embedded: ['base', 'wire', 'service', 'listeners', 'protocols', 'client', 'server'],
  library: ['base', 'tls', 'raft', 'wal', 'store', 'net', 'replica', 'client', 'server'],
  adapters: ['base', 'client', 'protocols/rpc/wire'],
  testing: [
    'base',
    'kv',
    'service',
    'listeners',
    'protocols',
    'client',
    'verification/sim',
    'verification/linearizability',
  ],
  'verification/invariants': ['base', 'raft', 'primary-backup'],
  'verification/linearizability': ['base'],
  'verification/tester': ['base', 'tls', 'wire', 'protocols/text/wire', 'verification/linearizability'],
  'verification/generators': ['base', 'kv'],
  'verification/fuzz': [
    'base',
    'kv',
    'net',
    'wire',
    'service',
    'listeners',
    'protocols',
    'server',
    'verification/generators',
  ],
  'verification/sim': [
    ...[
      'base',
      'raft',
      'primary-backup',
      'kv',
      'wal',
      'store',
      'net',
      'replica',
      'wire',
      'service',
      'listeners',
      'protocols',
    ],
    ...['client', 'verification/generators', 'verification/invariants', 'verification/linearizability'],
  ],
  'web/lab': ['base', 'raft', 'kv', 'net', 'replica', 'verification/sim'],
  'web/lab/page': ['web/ui', 'web/lab', 'verification/sim/manual'],
};

/** Raft internals that primary/backup must not import. It shares only the log and its replication. */
const alsoRefused = {
  'primary-backup': [
    'raft/step*.ts',
    'raft/raw-node.ts',
    'raft/raft.ts',
    'raft/election.ts',
    'raft/index.ts',
  ],
};

/**
 * The only modules of `kv/` and `service/` that protocols and listeners can import. None of them holds the state of the store, so every
 * request has to go through the service and its policy. A new module is refused until it is listed here.
 */
const openToProtocols = {
  kv: [
    ...['ops', 'operations', 'op-codec', 'fields', 'commands', 'replies', 'records', 'range', 'change-event'],
    ...['counting', 'expiry', 'history/changes', 'transactions/transaction', 'transactions/select-keys'],
    ...['key-sizes', 'access/access', 'access/access-change', 'access/permissions'],
    ...['redis/request', 'redis/reply', 'redis/table', 'redis/command', 'redis/arguments'],
    ...['redis/numbers', 'redis/glob', 'redis/encoding', 'redis/pubsub'],
  ],
  service: [
    ...['kv-service', 'admin', 'access/gate', 'access/principal', 'access/peer', 'access/login-tokens'],
    ...['watch/watch', 'watch/pages', 'watch/read-scope', 'watch/transaction-reader'],
    ...['redis/clients', 'redis/subscriptions', 'redis/waiters'],
  ],
};

const serviceBoundary = {
  group: [
    ...['replica', 'store', ...Object.keys(openToProtocols)].map((name) => `**/${name}/**`),
    ...Object.entries(openToProtocols).flatMap(([name, files]) =>
      files.map((file) => `!**/${name}/${file}.ts`),
    ),
  ],
  message:
    'Protocols and listeners reach the store only through service/kv-service.ts (see oxlint.config.mjs).',
};

/** The etcd protocol has a `kv/` directory of its own. */
const boundaryOf = (folder) =>
  folder === 'protocols/etcd'
    ? { ...serviceBoundary, group: [...serviceBoundary.group, '!../kv/*', '!./kv/*'] }
    : serviceBoundary;

const isProtocol = (path) => /^(src\/)?(protocols|listeners)\b/.test(path);

/** Node.js modules that only wrapper files may import. */
const wrapped = {
  'node:timers': 'Take a Clock.',
  'node:timers/promises': 'Take a Clock.',
  'node:net': 'Take a Transport, or write a listener.',
  'node:fs': 'Take a Vfs.',
  'node:fs/promises': 'Take a Vfs.',
};

/** Directories that may import some of the wrapped modules directly. */
const mayUse = {
  tls: ['node:net', 'node:fs', 'node:fs/promises'],
  server: ['node:fs', 'node:fs/promises'],
  cli: ['node:net', 'node:fs', 'node:fs/promises'],
  'verification/fuzz': ['node:net', 'node:fs', 'node:fs/promises'],
};

const folders = [...new Set(Object.keys(uses).map((name) => name.replace('/*/wire', ''))), 'cli'];

function imports(path) {
  const folder = path === 'protocols/etcd' ? 'protocols' : path;
  const allowed = (uses[folder] ?? folders).filter((name) => !name.startsWith('('));
  const types = (uses[folder] ?? []).filter((name) => name.startsWith('(')).map((name) => name.slice(1, -1));
  const self = folder.replace('/*/wire', '');
  const isWithin = (name, parents) =>
    parents.some((parent) => name === parent || name.startsWith(`${parent}/`));
  const refused = folders.filter((name) => !isWithin(name, [self, ...allowed, ...types]));
  const group = [
    ...refused.map((name) => `**/${name}/**`),
    ...allowed.filter((name) => name.includes('/')).map((name) => `!**/${name}/**`),
    ...(alsoRefused[folder] ?? []).map((name) => `**/${name}`),
  ];
  const message = `Imports go one way: ${folder} may not use this (see oxlint.config.mjs).`;
  const paths = Object.entries(wrapped).filter(([name]) => !(mayUse[folder] ?? []).includes(name));
  return {
    files: [`src/${path}/**/*.ts`, `src/${path}/**/*.tsx`],
    rules: {
      'no-restricted-imports': [
        'error',
        {
          paths: paths.map(([name, message]) => ({ name, message })),
          patterns: [
            ...(group.length > 0 ? [{ group, message }] : []),
            ...(isProtocol(path) ? [boundaryOf(path)] : []),
            ...types.map((name) => ({
              group: [`**/${name}/**`],
              allowTypeImports: true,
              message: 'Only types may be imported from here.',
            })),
          ],
        },
      ],
    },
  };
}

/** Files that exist to wrap sockets, files and time. */
const wrappers = {
  imports: [
    'src/base/direct-socket.ts',
    'src/base/input/files.ts',
    'src/base/listening-port.ts',
    'src/wal/node-vfs.ts',
    'src/wal/*-lock.ts',
    'src/wal/free-space.ts',
    'src/store/lmdb-*.ts',
    'src/net/tcp-*.ts',
    'src/net/admin-client.ts',
    'src/client/tcp-*.ts',
    'src/listeners/*-listener.ts',
    'src/listeners/http1/http1-server.ts',
    'src/listeners/threads/port-cop*.ts',
    'src/listeners/socket-stream.ts',
    'src/listeners/socket-port.ts',
    'src/listeners/tls-acceptor.ts',
    'src/protocols/*/*-listener.ts',
    'src/verification/tester/tcp-connection.ts',
    'src/server/config.ts',
    'src/server/config-fields.ts',
  ],
  time: [
    'src/web/ui/**',
    'src/web/lab/page/**',
    'src/web/console/**',
    'src/base/node-clock.ts',
    'src/wal/node-vfs.ts',
    'src/cli/**',
    'examples/**',
    'bin/**',
    'scripts/**',
    'bench/**',
    'test/**',
  ],
};
const tests = ['**/*.test.ts', '**/*.test-support.ts', 'src/raft/test/**', 'test/**'];

const takeAClock = ['setTimeout', 'setInterval', 'setImmediate', 'Date', 'performance'];

export default {
  plugins: ['typescript', 'import', 'unicorn', 'node'],
  categories: { correctness: 'error', suspicious: 'error', perf: 'error' },
  options: { typeAware: true },
  ignorePatterns: ['dist/**', '.build/**', 'data/**', 'test/released/**/*.d.ts'],
  rules: {
    'max-lines': ['error', { max: 500 }],
    'max-depth': ['error', 4],
    'typescript/no-explicit-any': 'error',
    'typescript/no-non-null-assertion': 'error',
    'typescript/consistent-type-imports': 'error',
    'import/no-cycle': ['error', { ignoreTypes: false }],
    'import/no-unassigned-import': ['error', { allow: ['**/*.css'] }],
    'no-restricted-globals': ['error', ...takeAClock.map((name) => ({ name, message: 'Take a Clock.' }))],
    'import/no-named-as-default-member': 'off',
    'no-await-in-loop': 'off',
    'no-shadow': 'off',
    'no-unmodified-loop-condition': 'off',
    'typescript/consistent-return': 'off',
    'typescript/no-unsafe-type-assertion': 'off',
    'unicorn/consistent-function-scoping': 'off',
    'unicorn/no-array-reverse': 'off',
    'unicorn/no-array-sort': 'off',
    'unicorn/no-new-array': 'off',
    'unicorn/no-useless-spread': 'off',
    'unicorn/prefer-set-has': 'off',
    'unicorn/require-post-message-target-origin': 'off',
  },
  overrides: [
    // Shorter names come first, because the last matching override wins.
    ...[...Object.keys(uses), 'protocols/etcd', 'cli'].sort((a, b) => a.length - b.length).map(imports),
    { files: wrappers.imports, rules: { 'no-restricted-imports': 'off' } },
    {
      files: wrappers.imports.filter(isProtocol),
      rules: { 'no-restricted-imports': ['error', { patterns: [serviceBoundary] }] },
    },
    { files: wrappers.time, rules: { 'no-restricted-imports': 'off', 'no-restricted-globals': 'off' } },
    {
      files: tests,
      rules: {
        'no-restricted-imports': 'off',
        'no-restricted-globals': 'off',
        'typescript/no-floating-promises': 'off',
        'max-depth': 'off',
        'typescript/no-non-null-assertion': 'off',
        'typescript/require-array-sort-compare': 'off',
        'typescript/no-meaningless-void-operator': 'off',
      },
    },
  ],
};
