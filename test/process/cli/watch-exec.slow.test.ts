import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { Command, kvraft } from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';

test('watch --exec passes a change to the command without shell interpolation', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const servers = ['--servers', `127.0.0.1:${cluster.address(0).ClientPort}`];
  const hostile = '$(echo run); `echo run` "\' * ; echo run';
  const { stdout } = await kvraft('put', ...servers, hostile, `${hostile}\nand more`);
  const [, version = ''] = /^OK (\d+)/.exec(stdout) ?? [];
  // This value is too large for an environment variable.
  const long = 'x'.repeat(200_000);
  const client = await connect({ servers: servers.slice(1) });
  await client.put('long', long);
  await client.put('bytes', Buffer.of(0, 255));
  await client.delete('long');
  await client.close();

  const script =
    'printf "%s|%s|%s|" "$KVRAFT_EVENT" "$KVRAFT_EVENT_KEY" "${KVRAFT_EVENT_VALUE-none}$KVRAFT_EVENT_VALUE_BASE64"; wc -c';
  using watch = new Command('watch', ...servers, '--from-version', version, '--count', '4', '--exec', script);
  const watched = await watch.ended();
  assert.equal(watched.code, 0, watched.stderr);
  assert.equal(
    watched.stdout.replaceAll(/\| +/g, '|'),
    `put|${hostile}|${hostile}\nand more|${hostile.length + 9}\n` +
      `put|long|none|${long.length}\nput|bytes|noneAP8=|2\ndelete|long|none|0\n`,
  );
  const failing = await kvraft(
    'watch',
    ...servers,
    '--from-version',
    version,
    '--count',
    '2',
    '--exec',
    'exit 3',
  );
  assert.equal(failing.code, 1);
  assert.equal(failing.stderr.match(/exited with code 3/g)?.length, 2, 'the watch continues after a failure');
});
