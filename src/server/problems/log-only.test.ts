/** A failure must not exist only in the log, so each warning or error that bypasses `FailureLog.failed` needs a reason here. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '#test/support/root.js';
import type { ProblemCode } from './problems.ts';

/** The problem that shows the same in the status, or why none is needed. */
type Reason =
  | ProblemCode
  | 'advice on the configuration'
  | 'a deliberate step'
  | 'the caller gets the error'
  | 'not a failure';

const ADVICE = 'advice on the configuration';
const STEP = 'a deliberate step';

/** One reason for each call, in the order of the file. */
const REASONS: Readonly<Record<string, readonly Reason[]>> = {
  'operations/image/password.ts': [ADVICE],
  'operations/serve/admin-token.ts': [STEP],
  'operations/serve/initial-users.ts': ['restore-awaited'],
  'cli/serve/process-lifecycle.ts': ['server-down'],
  'operations/serve/launch.ts': [ADVICE],
  'common/tls/key-files.ts': ['certificate-expiring'],
  'common/tls/tls.ts': ['tls-optional'],
  'replication/net/tcp-acceptor.ts': ['the caller gets the error'],
  'replication/net/tcp-outgoing-link.ts': ['server-down'],
  'replication/replica/space/disk-space.ts': ['disk-unwritable'],
  'replication/replica/fitness/fitness.ts': ['recent-handover'],
  'replication/replica/integrity/damage.ts': ['data-damaged'],
  'replication/replica/members/founding.ts': ['server-waiting', 'server-down'],
  'replication/replica/members/takeover.ts': ['server-down'],
  'replication/replica/space/space-reserve.ts': ['disk-low', 'disk-low'],
  'server/config/configured-address.ts': [ADVICE],
  'server/config/warnings.ts': [ADVICE, ADVICE],
  'server/host/memory-budget.ts': [ADVICE],
  'server/integrity/integrity.ts': ['data-damaged', 'catch-up-blocked', 'states-differ'],
  'server/integrity/start-check.ts': [STEP],
  'server/listeners/threads/thread-link.ts': ['not a failure'],
  'server/members/joiner/configured-source.ts': [STEP, STEP],
  'server/members/rebuild.ts': [STEP],
  'server/members/replicaof/contacts.ts': [STEP],
  'server/members/replicaof/member-record.ts': [STEP],
  'server/members/replicaof/replica-source.ts': [STEP, STEP, STEP, 'no-quorum'],
  'server/pod/pod.ts': ['server-down'],
  'server/ports/redis-ports.ts': ['the caller gets the error'],
  'server/recovery/stopped-member.ts': [STEP],
  'server/runtime/repair.ts': ['data-repaired'],
  'server/runtime/server.ts': [
    'resource-low',
    'the caller gets the error',
    'server-without-data',
    'server-waiting',
  ],
  'server/runtime/start-server.ts': ['server-waiting'],
  'server/security/cluster-secret.ts': [ADVICE, ADVICE],
  'server/service/access/failed-logins.ts': ['logins-failing'],
  'server/service/redis/inert-parameters.ts': [ADVICE],
  'server/service/refusals.ts': ['requests-refused', 'requests-refused'],
};

const DIRECTORIES = [
  'cli/serve',
  'operations/image',
  'operations/serve',
  'common',
  'storage',
  'replication',
  'server',
  'state',
];
const CALL = /\b(?:logger|failures)\s*\??\.(?:warn|error)\b|\blogger\[/g;

test('every warning and error of a server is a reported failure, or has a listed reason', () => {
  const calls = DIRECTORIES.flatMap((directory) =>
    readdirSync(join(root, 'src', directory), { recursive: true, encoding: 'utf8' }).map(
      (name) => `${directory}/${name.replaceAll('\\', '/')}`,
    ),
  )
    .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .flatMap((file) => (readFileSync(join(root, 'src', file), 'utf8').match(CALL) ?? []).map(() => file));
  const listed = Object.entries(REASONS).flatMap(([file, reasons]) => reasons.map(() => file));
  assert.deepEqual(calls.toSorted(), listed.toSorted());
});
