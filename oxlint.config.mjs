// Lint rules. scripts/layers-plugin.mjs has the allowed direction of imports.

/** Node.js modules that only wrapper files may import. */
const wrapped = {
  'node:timers': 'Take a Clock.',
  'node:timers/promises': 'Take a Clock.',
  'node:net': 'Take a Transport, or write a listener.',
  'node:fs': 'Take a Vfs.',
  'node:fs/promises': 'Take a Vfs.',
};

/** Directories that may import some of the wrapped modules directly. The last matching pattern applies. */
const mayUse = {
  'src/**': [],
  'src/common/tls/**': ['node:net', 'node:fs', 'node:fs/promises'],
  'src/server/**': ['node:fs', 'node:fs/promises'],
  'src/server/{service,listeners,protocols,embedded,library}/**': [],
};

function wrappedImports([pattern, allowed]) {
  const refused = Object.entries(wrapped).filter(([name]) => !allowed.includes(name));
  const paths = refused.map(([name, message]) => ({ name, message }));
  return { files: [pattern], rules: { 'no-restricted-imports': ['error', { paths }] } };
}

/** Files that exist to wrap sockets, files and time. */
const wrappers = {
  imports: [
    'src/base/{direct-socket,replace-file,retry,sync-directory}.ts',
    'src/common/input/files.ts',
    'src/common/program-version.ts',
    'src/common/{crash-record,free-space,memory-files,output-files,own-directories,process-limits,source-file}.ts',
    'src/base/listening-port.ts',
    'src/storage/wal/node-vfs.ts',
    'src/storage/wal/*-lock.ts',
    'src/storage/store/lmdb-*.ts',
    'src/storage/store/bulk/*.ts',
    'src/storage/store/write-whole.ts',
    'src/storage/store/prefetch/run-fetches.ts',
    'src/replication/net/tcp-*.ts',
    'src/replication/net/admin-client.ts',
    'src/client/tcp-*.ts',
    'src/server/listeners/*-listener.ts',
    'src/server/listeners/http1/http1-server.ts',
    'src/server/listeners/threads/port-cop*.ts',
    'src/server/listeners/socket-stream.ts',
    'src/server/listeners/socket-port.ts',
    'src/server/listeners/tls-acceptor.ts',
    'src/server/protocols/*/*-listener.ts',
    'src/verification/tester/tcp-connection.ts',
    'src/server/config/config.ts',
    'src/server/config/fields.ts',
  ],
  time: [
    'src/web/ui/**',
    'src/web/lab/page/**',
    'src/web/console/**',
    'src/base/node-clock.ts',
    'src/storage/wal/node-vfs.ts',
    'src/{backup,migration,operations,cli}/**',
    'examples/**',
    'bin/**',
    'scripts/**',
    'bench/**',
    'test/**',
  ],
};
const tests = ['**/*.test.ts', '**/*.test-support.ts', 'test/**'];

const takeAClock = ['setTimeout', 'setInterval', 'setImmediate', 'Date', 'performance'];

export default {
  plugins: ['typescript', 'import', 'unicorn', 'node'],
  jsPlugins: [
    './scripts/layers-plugin.mjs',
    './scripts/exact-math-plugin.mjs',
    './scripts/one-way-plugin.mjs',
  ],
  categories: { correctness: 'error', suspicious: 'error', perf: 'error' },
  options: { typeAware: true },
  ignorePatterns: ['dist/**', '.build/**', 'data/**', 'test/released/**/*.d.ts'],
  rules: {
    'max-lines-per-function': ['error', { max: 120, skipComments: true, skipBlankLines: true }],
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
    // `void` also discards the value of an assignment or an await here.
    'typescript/no-meaningless-void-operator': 'off',
    // These three refuse every narrowing type assertion.
    'typescript/no-unsafe-class-instance-assignment': 'off',
    'typescript/no-unsafe-never': 'off',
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
    { files: ['src/**'], rules: { 'layers/direction': 'error' } },
    { files: ['src/**'], rules: { 'one-way/retry': 'error', 'one-way/replace-file': 'error' } },
    { files: ['src/base/retry.ts', 'src/web/**'], rules: { 'one-way/retry': 'off' } },
    // The store switches between whole LMDB environments, with its own protocol for crashes.
    {
      files: ['src/base/replace-file.ts', 'src/storage/store/lmdb-{directory,file}.ts'],
      rules: { 'one-way/replace-file': 'off' },
    },
    { files: ['src/{state,api}/**'], rules: { 'exact-math/only': 'error' } },
    ...Object.entries(mayUse).map(wrappedImports),
    { files: wrappers.imports, rules: { 'no-restricted-imports': 'off' } },
    { files: wrappers.time, rules: { 'no-restricted-imports': 'off', 'no-restricted-globals': 'off' } },
    // Only cli/ parses arguments, prints, prompts and exits.
    {
      files: ['src/{backup,migration,operations}/**'],
      rules: {
        'no-console': 'error',
        'no-restricted-imports': [
          'error',
          { paths: ['commander', 'cli-progress', 'node:readline', 'node:readline/promises'] },
        ],
        'no-restricted-properties': [
          'error',
          ...['exit', 'exitCode', 'argv', 'stdout', 'stderr'].map((property) => ({
            object: 'process',
            property,
          })),
        ],
      },
    },
    // Each of these returns a table of short handlers.
    {
      files: ['src/server/protocols/etcd/answers/{kv,auth}-answers.ts', 'src/server/admin/http-routes.ts'],
      rules: { 'max-lines-per-function': 'off' },
    },
    {
      files: tests,
      rules: {
        'layers/direction': 'off',
        'exact-math/only': 'off',
        'one-way/retry': 'off',
        'one-way/replace-file': 'off',
        'no-restricted-imports': 'off',
        'no-restricted-globals': 'off',
        'typescript/no-floating-promises': 'off',
        'max-depth': 'off',
        'max-lines-per-function': 'off',
        'typescript/no-non-null-assertion': 'off',
        'typescript/require-array-sort-compare': 'off',
        'typescript/no-meaningless-void-operator': 'off',
      },
    },
  ],
};
