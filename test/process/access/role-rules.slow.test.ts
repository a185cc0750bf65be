/** The ACL rules of a role, from the command line. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kvraftIn } from '../../support/command.ts';
import { grpc } from '../../support/policy/etcd.ts';
import { http } from '../../support/policy/http.ts';
import { PolicyServer } from '../../support/policy/server.ts';

test('rules are set, listed, audited and evaluated, and survive a grant through etcd', async () => {
  await using server = await PolicyServer.start();
  const env = { KVRAFT_TOKEN: server.login.secret };
  const run = (line: string) =>
    kvraftIn({ env }, ...line.split(' '), '--servers', `127.0.0.1:${server.ports.ClientPort}`);
  const rules = ['%R~*:100%', '+@read', '-keys'];
  assert.equal((await run('role set reports --rule %r~*:100% --rule +@READ --rule=-keys')).stdout, 'OK\n');
  assert.match((await run('role set reports --rule +nothing')).stderr, /invalid rule \+nothing/);
  assert.match((await run('role set reports --rule >secret')).stderr, /^(?!.*secret).*invalid rule/s);
  using web = await http.connect(server.ports, server.login);
  using etcd = await grpc.connect(server.ports, server.login);
  await web.exchange('POST', '/v1/access', { op: 'set-user', user: 'reader', roles: ['reports'] });
  const grant = { name: 'reports', perm: { key: Buffer.from('k') } };
  assert.equal((await etcd.call('RoleGrantPermission', grant)).verdict, 'ok');

  assert.ok((await run('role list')).stdout.includes(rules.join(' ')));
  for (const text of [(await run('role list --json')).stdout, JSON.stringify(await server.audit())])
    assert.ok(text.includes(`"rules":${JSON.stringify(rules)}`), text);
  assert.match((await web.exchange('GET', '/v1/access')).body, /"rules":\["%R~[^"]*100%25",/);
  for (const [question, answer] of [
    ['read redis/0/a:100%', 'may read'],
    ['write redis/0/a:100%', 'may not write'],
    ['read redis/1/a:100%', 'may not read'],
  ])
    assert.match((await run(`user may reader ${question}`)).stdout, new RegExp(`^reader ${answer}`));
});
