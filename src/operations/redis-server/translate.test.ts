import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import * as fc from 'fast-check';
import {
  DIRECTIVES_PAGE,
  directivesPage,
  REPLICAS_PAGE,
  replicasPage,
} from '#test/support/directives-reference.js';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { formatSaveRules } from '../../server/protocols/redis/snapshots.ts';
import { sha256Of } from '../../common/password-hash.ts';
import { readDeclarations } from './acl-file.ts';
import { usersOf, type DeclaredUser } from './acl.ts';
import { disabledIn, renamingsOf } from './renamed-commands.ts';
import { namesOf, ROWS } from './directives.ts';
import { parseFlags } from './syntax.ts';
import { rowOf, translate, type Translation } from './translate.ts';

const SEED = Number(process.env['KVRAFT_TEST_SEED'] ?? 1);
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true }));

function write(name: string, text: string): string {
  mkdirSync(dirname(join(directory, name)), { recursive: true });
  writeFileSync(join(directory, name), text);
  return name;
}

const ofArgs = (...args: string[]): Translation => translate(args, directory);
const ofFile = (text: string, ...flags: string[]): Translation => ofArgs(write('redis.conf', text), ...flags);

const warningsOf = (text: string, ...flags: string[]): string =>
  [...ofFile(text, ...flags).warnings.values()].join();

function usersIn(text: string, ...flags: string[]): Map<string, DeclaredUser> {
  const settings = ofFile(text, ...flags);
  return usersOf(settings, readDeclarations(settings, directory).lines);
}

test('the manual has the current table and differences', async () => {
  assert.equal(readFileSync(DIRECTIVES_PAGE, 'utf8'), await directivesPage(), 'run npm run reference');
  assert.equal(readFileSync(REPLICAS_PAGE, 'utf8'), await replicasPage(), 'run npm run reference');
});

test('no row hides a name of a later one', () => {
  for (const row of ROWS)
    for (const name of namesOf(row)) assert.equal(rowOf(name.replaceAll('*', 'x')), row, name);
});

test('the first save replaces the default rules, later ones add to it, and an invalid one is a warning', () => {
  const rules = (text: string, ...flags: string[]): string =>
    formatSaveRules(ofFile(text, ...flags).saveRules);
  assert.equal(rules(''), '3600 1 300 100 60 10000');
  assert.equal(rules('save 60 1\nsave 30 2 20 0', '--save', '10 4'), '60 1 30 2 20 0 10 4');
  assert.equal(rules('save 60 1\nsave ""\nsave 5 5'), '5 5');
  for (const value of ['60', '0 1', '1 -1', 'no']) {
    assert.equal(rules(`save 9 9\nsave ${value}`), '9 9');
    assert.match(warningsOf(`save ${value}`), /ignoring save/);
  }
});

test('the last save decides whether Redis would write snapshots', () => {
  const saves = (text: string, ...flags: string[]): boolean => ofFile(text, ...flags).saveRules.length > 0;
  assert.deepEqual(
    [saves(''), saves('save ""\nsave 60 1'), saves('save ""', '--save', '60 1')],
    [true, true, true],
  );
  assert.deepEqual(
    [saves('save 60 1\nsave ""'), saves('save 60 1', '--save', ''), saves('', '--save', '""')],
    [false, false, false],
  );
});

test('each client-output-buffer-limit replaces only the limits of its classes', () => {
  const text = 'client-output-buffer-limit pubsub 256mb 1k 60\nclient-output-buffer-limit normal 1mb 0 0';
  assert.deepEqual(ofFile(text, '--client-output-buffer-limit', 'replica 1 1 1').outputLimits, {
    subscribers: {
      redisSubscriberBytesMax: 2 ** 28,
      redisSubscriberSoftBytesMax: 1_000,
      redisSubscriberSoftMsMax: 60_000,
    },
    limitsOthers: true,
  });
});

test('an invalid client-output-buffer-limit is a warning, because earlier versions started with it', () => {
  assert.match(warningsOf('client-output-buffer-limit pubsub much'), /ignoring client-output-buffer-limit/);
});

test('a directive without its effect is a warning, unless it has the default of Redis', () => {
  for (const [name, usual, other] of [
    ['lua-time-limit', '5000', '100'],
    ['client-query-buffer-limit', '1gb', '1mb'],
    ['maxmemory-clients', '0', '5%'],
    ['latency-tracking', 'yes', 'no'],
    ['oom-score-adj', 'no', 'yes'],
    ['tcp-keepalive', '300', 'often'],
    ['tracking-table-max-keys', '5', '-1'],
    ['daemonize', 'no', 'yes'],
  ]) {
    assert.equal(warningsOf(`${name} ${usual}`), '');
    assert.match(warningsOf(`${name} ${other}`), new RegExp(`ignoring ${name}`));
  }
  assert.equal(warningsOf('daemonize yes', '--daemonize', 'yes'), '');
});

test('a file can have a byte order mark and CRLF, and flags override it', () => {
  const text = '\ufeffPORT 1\r\n  # a "comment\r\nrequirepass "a b"\r\nreplicaof other 1\r\n';
  const { port, password } = ofFile(text, '--port', '2', '--replicaof', 'no', 'one');
  assert.deepEqual([port, password], [2, 'a b']);
});

test('include reads matching files in order, relative to the current dir', () => {
  write('sub/conf.d/2.conf', 'port 2');
  write('sub/conf.d/1.conf', 'port 1\ntimeout 1');
  write('sub/conf.d/.3.conf', 'maxclients 30');
  const found = ofFile('dir sub\ninclude conf.d/*.conf\ninclude absent/*.conf');
  assert.deepEqual([found.port, found.idleSecondsMax, found.connectionsMax], [2, 1, 0]);
  assert.equal(found.directory, join(directory, 'sub'));
  assert.throws(() => ofFile('include absent.conf'), /cannot read .*absent.conf/);
  assert.throws(() => ofFile('include redis.conf'), /include each other/);
});

test('protected mode is on unless the directive, or else the variable, turns it off', () => {
  const off = { KVRAFT_PROTECTED_MODE: 'false' };
  assert.equal(
    translate([], directory, { KVRAFT_IMAGE_CONFIG: '/etc/kvraft/config.json' }).isProtected,
    true,
  );
  assert.equal(ofArgs('--protected-mode', 'no').isProtected, false);
  assert.equal(translate([], directory, off).isProtected, false);
  assert.equal(translate(['--protected-mode', 'yes'], directory, off).isProtected, true);
});

test('replicaof has one or two arguments, and an address of the server itself makes it a primary', () => {
  const primaryOf = (text: string) => ofFile(text).replication.primary;
  for (const text of ['replicaof a 1', 'slaveof "a 1"'])
    assert.deepEqual(primaryOf(text), { host: 'a', port: 1 });
  assert.equal(primaryOf('replicaof a 6379\nreplica-announce-ip a'), null);
  assert.notEqual(primaryOf('replicaof a 6380\nreplica-announce-ip a'), null);
  assert.equal(ofFile('min-replicas-to-write 1\nmin-replicas-max-lag 0').replication.replicasMin, 0);
});

test('a refusal names the place and the reason, but no password', () => {
  const refusals: [string, RegExp][] = [
    ['\nrequirpass secret', /redis.conf:2: requirpass: unknown directive/],
    ['requirepass secret # note', /wrong number of values/],
    ['requirepass "secret', /unbalanced quotes/],
    ['requirepass "secret"s', /after a closing quote/],
    ['requirepass "secret\\r"', /control characters/],
    ['replicaof other', /expected a host and a port/],
    ['replicaof other 6379\nport 0', /needs port or tls-port/],
    ['replicaof other 6379\ntls-replication yes', /needs tls-port/],
    ['cluster-enabled yes', /no Redis Cluster/],
    ['loadmodule a.so', /no modules/],
    ['sentinel monitor a b 1 2', /only for a Sentinel/],
    ['tls-port 1', /needs tls-cert-file/],
    ['tls-port 1\ntls-cert-file a\ntls-key-file b', /needs tls-ca-cert-file/],
    ['tls-protocols TLSv1.3', /tls-min-v1.3/],
    ['tls-key-file-pass secret', /decrypt the key/],
    ['bind 127.0.0.1 ""', /expected addresses/],
    ['maxmemory much', /memory value/],
    ['dbfilename ../a', /without a directory/],
    ['dir absent', /there is no directory/],
    ['rename-command CONFIG secret\nrename-command KEYS SECRET', /another command has the new name/],
    ['rename-command CONFIG get', /another command has the new name/],
    ['rename-command AUTH secret', /cannot be disabled or renamed/],
    ['rename-command FLUSHAL ""', /does not know the command/],
    [`user a on ${Array.from({ length: 17 }, (_, at) => `>secret${at}`).join(' ')}`, /at most 16 passwords/],
    ['user a on >secret >', /password is empty/],
    [`user a on #${'A'.repeat(64)}`, /password hash must be/],
    ['user a on >secret (~a* +get)', /selector/i],
    ['user a on secret', /Syntax error/],
    ['user a on >secret +@all -@dangerus', /Unknown command or category/],
    ['user kvraft on >secret', /needs the name/],
    ['requirepass secret\nuser default on nopass', /contradicts requirepass/],
    ['requirepass secret\nuser default on >other', /contradicts requirepass/],
    ['user a off\naclfile users.acl', /conflicts/],
  ];
  for (const [text, reason] of refusals)
    assert.throws(
      () => usersIn(text),
      ({ message }: Error) => reason.test(message) && !message.includes('secret'),
      text,
    );
});

test('an unknown name in a rule is refused, or reported if release 5 started with it', () => {
  const outcomesOf = (rule: string): string[] =>
    [false, true].map((isStart) => {
      const settings = ofFile(`user a on >secret ${rule}`);
      let outcome = 'accepted';
      try {
        usersOf(
          settings,
          settings.users,
          isStart ? (skipped) => (outcome = `skipped ${skipped}`) : undefined,
        );
      } catch (error) {
        assert.match(String(error), /redis.conf:1: .*Unknown command or category/, rule);
        return 'refused';
      }
      return outcome;
    });
  for (const rule of '+debug +debug|sleep +JSON.GET -json.set +@json +vadd -cluster|info +module|load'.split(
    ' ',
  ))
    assert.deepEqual(outcomesOf(rule), ['accepted', 'accepted'], rule);
  for (const rule of '+gett +@reed +json.gett +cluster|inf +module|lod +function|lod -debug|sleep'.split(' '))
    assert.deepEqual(outcomesOf(rule), ['refused', `skipped ${rule}`], rule);
  for (const rule of '-gett -@reed +config|gett +gett|a +@json|a +hotkeys|gett'.split(' '))
    assert.deepEqual(outcomesOf(rule), ['refused', 'refused'], rule);
});

test('an aclfile without the user default keeps requirepass', () => {
  write('users.acl', 'user a on >one ~a:* +get\nuser b off >two\n');
  const users = usersIn('requirepass three\naclfile users.acl\nrename-command GET ""');
  assert.deepEqual(
    [...users]
      .map(([name, { texts }]) => [name, texts[0]])
      .sort((a, b) => String(a).localeCompare(String(b))),
    [
      ['a', 'one'],
      ['b', 'two'],
      ['default', 'three'],
    ],
  );
  assert.equal(users.get('b')?.isOn, false);
  assert.deepEqual(disabledIn(ofFile('rename-command GET ""')), ['get']);
});

test('passwords are kept as text if possible, and otherwise as digests', () => {
  const [one, two] = [sha256Of('one'), sha256Of('two')];
  const passwordOf = (text: string): unknown => {
    const [user = assert.fail()] = [...usersIn(text)].flatMap(([name, each]) =>
      name === 'a' || text.includes('default') ? each : [],
    );
    if (user.acceptsAnyPassword) return { input: 'none' };
    return user.passwords.length === 1 && user.texts.length === 1
      ? user.texts[0]
      : { input: 'sha256', digests: user.passwords };
  };
  for (const rules of ['>one', `#${one} >one`, `>one >two !${two}`, `#${two} >one <two`, 'nopass >one'])
    assert.equal(passwordOf(`user a on ${rules}`), 'one', rules);
  assert.deepEqual(passwordOf(`user a on #${one}`), { input: 'sha256', digests: [one] });
  assert.deepEqual(passwordOf(`requirepass one\nuser default on #${one} >two`), {
    input: 'sha256',
    digests: [one, two],
  });
  assert.deepEqual(passwordOf('user a on >one nopass'), { input: 'none' });
});

test('rename-command follows earlier lines, and never brings a removed command back', () => {
  const lines = ['CONFIG a', 'A b', 'KEYS ""', 'KEYS c', 'GET ""', 'SET get', 'SWAPDB d'];
  assert.deepEqual(renamingsOf(ofFile(lines.map((line) => `rename-command ${line}\n`).join(''))), [
    ['config', 'b'],
    ['set', 'get'],
  ]);
});

test('rules in the argument of the name are refused, instead of leaving the server open', () => {
  for (const space of [' ', '\t', '\n', '\r'])
    for (const rules of ['on >secret ~* +@all', 'on >secret ~a:*', 'off'])
      assert.throws(
        () => usersIn('', '--user', `default ${rules}`.replaceAll(' ', space)),
        ({ message }: Error) => message.includes('separate arguments') && !message.includes('secret'),
      );
});

test('an aclfile is split only at spaces, except on a volume of release 5', () => {
  const rules = ['>"a"', ">it's", '>x"y', "~'a'*", '>"\\x41"', '>a\\b'];
  write('users.acl', `# a "comment\n${rules.map((rule) => ` user  a ${rule} \r\n`).join('')}`);
  const read = (keepsQuoting: boolean) => {
    const { lines, quoted } = readDeclarations(ofFile('aclfile users.acl'), directory, keepsQuoting);
    return [lines.map(({ values }) => values.slice(1).join(' ')), quoted.map((origin) => origin.at(-1))];
  };
  assert.deepEqual(read(false), [rules, []]);
  assert.deepEqual(read(true), [rules.with(0, '>a').with(4, '>A'), ['2', '6']]);
});

test('no flag without its value swallows --requirepass', () => {
  for (const name of ROWS.flatMap(namesOf).map((each) => each.replaceAll('*', 'x')))
    for (const rest of [['--requirepass', 'secret'], ['--requirepass secret']]) {
      // These take any text, as they do in Redis.
      if (rest.length === 1 && /^(requirepass|masterauth|primaryauth)$/.test(name)) continue;
      let password = 'secret';
      try {
        ({ password } = ofArgs(`--${name}`, ...rest));
      } catch (error) {
        assert.ok(error instanceof KvraftError, name);
      }
      assert.equal(password, 'secret', name);
    }
});

test('any text is one value of a flag', async () => {
  const property = fc.property(
    fc.string({ unit: fc.constantFrom(...'a-"\'\\x0 #\n\r\té€'.split('')) }),
    (text) => {
      const values = parseFlags(['--requirepass', text, '--port', '1']).map((directive) => directive.values);
      assert.deepEqual(values, [[encodeUtf8(text)], ['1']]);
    },
  );
  await fc.assert(property, { seed: SEED });
});

test('any file is translated or refused', async () => {
  const words = fc.constantFrom(
    'yes',
    'on',
    '""',
    '"',
    "'",
    '\\',
    '>a',
    '~*',
    '&',
    '+',
    '-@',
    '#',
    '%R~',
    '0',
    'default',
    '"\\x00"',
    '*',
  );
  const names = fc.oneof(
    fc.constant('user a'),
    fc.constantFrom(...ROWS.flatMap(namesOf).filter((name) => name !== 'include')),
  );
  const line = fc.tuple(names, fc.array(words, { maxLength: 4 })).map((parts) => parts.flat().join(' '));
  const property = fc.property(fc.array(line, { maxLength: 2 }), (lines) => {
    try {
      usersIn(lines.join('\n'));
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: 500 });
});
