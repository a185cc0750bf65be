/** The files and messages of `kvraft init --secure` and `kvraft cert`. */
import assert from 'node:assert/strict';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { checkedAltName, checkedHost } from '#dist/operations/secure/hosts.js';
import { readConfig } from '#dist/server/config/config.js';
import { kvraftIn } from '../../support/command.ts';

function workspace(t: TestContext) {
  const cwd = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(cwd, { recursive: true }));
  const file = (name: string): string => join(cwd, 'kvraft-cluster', name);
  const read = (name: string): string => readFileSync(file(name), 'utf8');
  const run = async (code: number, line: string): Promise<string> => {
    const result = await kvraftIn({ cwd }, ...line.split(' '));
    assert.equal(result.code, code, `${line}: ${result.stderr}`);
    return code === 0 ? result.stdout : result.stderr;
  };
  const contents = (): Map<string, string> =>
    new Map(
      readdirSync(file(''), { recursive: true, encoding: 'utf8' })
        .filter((name) => statSync(file(name)).isFile())
        .map((name) => [name, read(name)]),
    );
  return { cwd, file, read, run, contents, certificate: (name: string) => new X509Certificate(read(name)) };
}

test('each secret is only where it belongs, in a private file, and a second run changes nothing', async (t) => {
  const { cwd, file, read, run, contents, certificate } = workspace(t);
  const printed = await run(0, 'init --secure KV-0.example 10.0.0.11 [fd00:0::12] --alt-name *.lb.example');
  const files = contents();
  const holders = (name: string): string[] =>
    [...files.keys()].filter((each) => files.get(each)?.includes(read(name))).sort();
  for (const secret of [
    ['ca/ca.key'],
    ['server-1/server.key'],
    [0, 1, 2].map((id) => `server-${id}/cluster-secret`),
    ...['admin', 'app', 'backup'].map((user) => [`clients/${user}/environment`, `clients/${user}/token`]),
  ]) {
    const last = secret.at(-1) ?? '';
    assert.deepEqual(holders(last), secret);
    assert.ok(!printed.includes(read(last)));
    for (const name of secret) assert.equal(statSync(file(name)).mode & 0o777, 0o600, name);
  }
  for (const [name, text] of files) assert.ok(!text.includes(cwd), name);
  assert.ok(certificate('server-0/server.pem').checkHost('kv-0.example'));
  assert.ok(certificate('server-1/server.pem').checkHost('a.lb.example'));
  assert.ok(certificate('server-2/server.pem').checkIP('fd00::12'));
  assert.ok(!certificate('server-2/server.pem').checkIP('10.0.0.11'));
  assert.match(await run(2, 'init --secure other'), /kvraft-cluster already exists: .*kvraft cert/);
  assert.deepEqual(contents(), files);
});

test('cert renews one file, adds a server, and issues a certificate that only a client can use', async (t) => {
  const { file, read, run, contents, certificate } = workspace(t);
  await run(0, 'init --secure a fd00::1 --alt-name lb --sentinel');
  const [before, old] = [contents(), certificate('server-1/server.pem')];
  await run(0, 'cert server FD00:0::1 --days 9999');
  assert.deepEqual(
    [...contents()].flatMap(([name, text]) => (before.get(name) === text ? [] : name)),
    ['server-1/keys-version', 'server-1/server.pem'],
  );
  const [renewed, ca] = [certificate('server-1/server.pem'), certificate('ca/ca.pem')];
  assert.deepEqual([renewed.subjectAltName, renewed.validTo], [old.subjectAltName, ca.validTo]);
  assert.ok(
    renewed.verify(ca.publicKey) && renewed.checkPrivateKey(createPrivateKey(read('server-1/server.key'))),
  );

  assert.match(await run(2, 'cert server b'), /has the host b, only a, fd00::1: to add a server, use --new/);
  assert.match(
    await run(0, 'cert server a --new'),
    /member add 2 a --client-port 8001 .*--sentinel-port 26380/,
  );
  assert.equal(readConfig(file('server-2/config.json')).servers.length, 3);
  assert.match(read('server-2/kvraft-2.service'), /^ExecStart=.* kvraft install %Y$/m);
  assert.equal(read('server-2/environment'), 'KVRAFT_ID=2\n');

  await run(0, 'cert client #änn,O=x');
  const client = certificate('clients/#änn,O=x/client.pem');
  assert.equal(client.toLegacyObject().subject.CN, '#änn,O=x');
  assert.deepEqual([client.subjectAltName, client.keyUsage], [undefined, ['1.3.6.1.5.5.7.3.2']]);
  assert.equal(statSync(file('clients/#änn,O=x/client.key')).mode & 0o777, 0o600);
  assert.match(await run(2, 'cert client ../ca'), /the name of a directory/);
  copyFileSync(file('server-0/server.key'), file('ca/ca.key'));
  assert.match(await run(2, 'cert client app'), /ca\.key is not the key of/);
});

test('a mistake names its cause and writes nothing', async (t) => {
  const { cwd, run } = workspace(t);
  for (const [line, message] of [
    ['init --secure a localhost', /cannot reach a loopback address/],
    ['init --secure a --force', /--force .* --secure/],
    ['init a --dir x', /--dir requires --secure/],
    ['cert server a', /use --dir/],
  ] as const)
    assert.match(await run(2, line), message);
  assert.deepEqual(readdirSync(cwd), []);
});

test('hosts get one spelling, or an error with the cause', () => {
  assert.deepEqual(['Bücher.example.', '[::0:1]', '10.0.0.1'].map(checkedHost), [
    'xn--bcher-kva.example',
    '::1',
    '10.0.0.1',
  ]);
  assert.equal(checkedAltName('*.Example.com'), '*.example.com');
  for (const [host, message] of [
    ['a:8000', /without a port/],
    ['[::1]:8000', /without a port/],
    ['https://a', /not a URL/],
    ['a,b', /separate argument/],
    ['10.0.0.256', /not an IPv4 address/],
    ['fd00:::1', /not an IPv6 address/],
    ['fe80::1%eth0', /zone/],
    ['0.0.0.0', /other machines reach/],
    ['*.example', /wildcard/],
    ...['', 'a..b', '-a', 'a/b', 'root@a', '0x7f.1', 'a'.repeat(64)].map((each) => [each, /labels/] as const),
  ] as const)
    assert.throws(() => checkedHost(host), { code: 'INVALID_ARGUMENT', message }, host);
});
