import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { parseSetting } from '../../api/settings.ts';
import { ConfigFields, Variables } from './fields.ts';
import type { ConfigInput } from './input.ts';
import { CONFIG_SETTINGS } from './settings.ts';
import { serverDirectory, parseConfig, readConfig, type ClusterConfig } from './config.ts';

const server = (id: number, client: number, log: number, rest = ''): string =>
  `{"Id": ${id}, "Hostname": "localhost", "ClientPort": ${client}, "LogPort": ${log}${rest}}`;
const withServers = (...servers: string[]): string => `{"servers": [${servers.join(', ')}]}`;

function fault(text: string): string {
  try {
    parseConfig(text, '/etc/kvraft/config.json');
  } catch (error) {
    assert.ok(error instanceof KvraftError);
    assert.equal(error.code, 'INVALID_CONFIG');
    assert.ok(!error.message.includes('\n'), 'one line');
    return error.message;
  }
  return assert.fail('the configuration was accepted');
}

test('comments, trailing commas and the placeholder path "..." are accepted', () => {
  const config = parseConfig(
    `{
    "path" : "...", // Unused for now
    "servers" : [
        {"Id": 0, "Hostname": "localhost", "ClientPort": 8000, "LogPort": 9000},
        {"Id": 1, "Hostname": "localhost", "ClientPort": 8001, "LogPort": 9001},
    ],
}`,
    '/etc/kvraft/config.json',
  );
  assert.equal(config.path, '/etc/kvraft/data');
  assert.equal(serverDirectory(config, 1), '/etc/kvraft/data/server-1');
  assert.deepEqual(config.servers[1], {
    id: 1,
    hostname: 'localhost',
    bind: 'localhost',
    clientPort: 8001,
    logPort: 9001,
    listeners: [{ protocol: 'text', dialect: 'kvraft', port: 8001 }],
  });
});

test('setting names are case-insensitive', () => {
  const config = parseConfig(
    '{"Path": "x", "Servers": [{"id": 7, "HOSTNAME": "h", "clientport": 1, "logPort": 2}]}',
    'config.json',
  );
  const [{ id, hostname, clientPort, logPort } = assert.fail()] = config.servers;
  assert.deepEqual(
    { id, hostname, clientPort, logPort },
    { id: 7, hostname: 'h', clientPort: 1, logPort: 2 },
  );
});

test('ids need not be sequential and hosts need not be local', () => {
  const config = parseConfig(withServers(server(40, 1, 2), server(3, 3, 4)), 'config.json');
  assert.deepEqual(
    config.servers.map(({ id }) => id),
    [40, 3],
  );
});

test('whitespace and brackets around a hostname are stripped, and malformed hostnames are rejected', () => {
  const withHost = (host: string): string =>
    JSON.stringify({ servers: [{ Id: 0, Hostname: host, ClientPort: 1, LogPort: 2 }] });
  const understood = [
    [' localhost ', 'localhost'],
    ['[::1]', '::1'],
    ['fe80::1%eth0', 'fe80::1%eth0'],
    ['::ffff:10.0.0.1', '::ffff:10.0.0.1'],
    ['node_1.example', 'node_1.example'],
  ] as const;
  for (const [host, hostname] of understood)
    assert.equal(parseConfig(withHost(host), 'config.json').servers[0]?.hostname, hostname);
  for (const other of ['', ' ', '[]', 'http://a', 'a:8000', 'a b', 'a, b', '::1/64', '[::1]:8000', 'a:b:c'])
    assert.match(
      fault(withHost(other)),
      /servers\[0\]\.Hostname: expected a host name or IP address, got ".*"/,
    );
  const monitor = `"engine": "primary-backup", "monitors": [{"Id": 0, "Hostname": "", "Port": 3}]`;
  assert.match(
    fault(`{${monitor}, ${withHost('a').slice(1)}`),
    /monitors\[0\]\.Hostname: expected a host name or IP address, got ""/,
  );
});

test('an unknown setting is rejected with a suggestion of the closest name', () => {
  assert.match(fault('{"serverz": []}'), /servers: required setting is missing/);
  assert.match(
    fault(`{"servers": [${server(0, 1, 2, ', "LogPrt": 3')}]}`),
    /^\/etc\/kvraft\/config\.json: servers\[0\]\.LogPrt: unknown setting; did you mean LogPort\?$/,
  );
});

test('duplicate ids and ports are rejected, and the error names both settings', () => {
  assert.match(
    fault(withServers(server(1, 1, 2), server(1, 3, 4))),
    /servers\[1\]\.Id: 1 is already the Id of servers\[0\]/,
  );
  assert.match(
    fault(withServers(server(1, 1, 2), server(2, 2, 4))),
    /servers\[1\]\.ClientPort: port 2 on localhost is already used by servers\[0\]\.LogPort/,
  );
});

test('out-of-range ports, missing ports and values of the wrong type are rejected', () => {
  assert.match(
    fault(withServers(server(1, 0, 2))),
    /servers\[0\]\.ClientPort: must be between 1 and 65535, got 0/,
  );
  assert.match(fault(withServers(server(1, 70_000, 2))), /must be between 1 and 65535, got 70000/);
  assert.match(
    fault('{"servers": [{"Id": 1, "ClientPort": 5}]}'),
    /servers\[0\]\.LogPort: required setting is missing$/,
  );
  assert.match(
    fault('{"servers": [{"Id": 1, "ClientPort": 5, "LogPrt": 6}]}'),
    /LogPort: required setting is missing; is LogPrt a misspelling/,
  );
  assert.match(fault('{"servers": [{"Id": "one"}]}'), /servers\[0\]\.Id: expected an integer, got "one"/);
  assert.match(fault('{"servers": [5]}'), /servers\[0\]: expected an object .*, got 5/);
  assert.match(fault('{"servers": 5}'), /servers: expected a list .*, got 5/);
  assert.match(fault('[]'), /expected an object .*, got \[\]/);
});

test('a server has the listeners of its entry, starting with the ClientPort', () => {
  const ports = ', "HttpPort": 5, "rpcport": 3, "MemcachedPort": 4, "listen": ["kvraft:6", "rpc:7"]';
  const [first] = parseConfig(withServers(server(1, 1, 2, ports)), 'config.json').servers;
  assert.deepEqual(first?.listeners, [
    { protocol: 'text', dialect: 'kvraft', port: 1 },
    { protocol: 'rpc', port: 3 },
    { protocol: 'memcached', port: 4 },
    { protocol: 'http', port: 5 },
    { protocol: 'text', dialect: 'kvraft', port: 6 },
    { protocol: 'rpc', port: 7 },
  ]);
});

test('invalid and conflicting listeners are rejected', () => {
  const listen = (text: string): string => fault(withServers(server(1, 1, 2, `, "listen": ${text}`)));
  assert.match(listen('["kvraft"]'), /servers\[0\]\.listen\[0\]: expected <name>:<port>, .* got "kvraft"/);
  assert.match(listen('["kvraft:5", "gopher:70"]'), /listen\[1\]: expected one of kvraft, .*, got "gopher"/);
  assert.match(listen('["kvraft:70000"]'), /must be between 1 and 65535, got 70000/);
  assert.match(listen('["kvraft:0"]'), /must be between 1 and 65535, got 0/);
  assert.match(listen('"kvraft:5"'), /listen: expected a list .*, got "kvraft:5"/);
  assert.match(listen('[5]'), /listen\[0\]: expected a string, got 5/);
  assert.match(
    listen('["kvraft:2"]'),
    /listen\[0\]: port 2 on localhost is already used by servers\[0\]\.LogPort/,
  );
  assert.match(
    fault(withServers(server(1, 1, 2, ', "RpcPort": 5'), server(2, 5, 4))),
    /servers\[1\]\.ClientPort: port 5 on localhost is already used by servers\[0\]\.RpcPort/,
  );
  assert.match(
    fault(`{"dialect": "klingon", ${withServers(server(1, 1, 2)).slice(1)}`),
    /dialect: expected one of kvraft, .*, got "klingon"/,
  );
});

test('an empty or too long list of servers is rejected', () => {
  assert.match(fault('{"servers": []}'), /servers: must list at least one server/);
  const ten = Array.from({ length: 10 }, (_, i) => server(i, 100 + i, 200 + i));
  assert.match(fault(withServers(...ten)), /has 10 entries; the maximum for a cluster is 9/);
});

test('invalid JSON is rejected with its line and column', () => {
  assert.match(fault('{\n  "servers" [\n'), /line 2, column 13: invalid JSON/);
});

test('excessively nested JSON is rejected', () => {
  assert.match(fault('['.repeat(1_000_000)), /the JSON is nested too deeply/);
});

test('lease reads are off by default, and need an election timeout that outlasts a lease', () => {
  const parse = (text: string): ClusterConfig =>
    parseConfig(`{${text}, ${withServers(server(0, 1, 2)).slice(1)}`, 'config.json');
  const short = '"heartbeatIntervalMs": 20, "electionTimeoutMs": 100';
  assert.deepEqual(
    [short, '"leaseReads": true'].map((text) => parse(text).replica.leaseReads),
    [false, true],
  );
  assert.throws(() => parse(`${short}, "leaseReads": true`), /must be at least 180 with leaseReads/);
});

test('a duration is a number of milliseconds or a string with a unit', () => {
  const parse = (text: string): ClusterConfig =>
    parseConfig(`{${text}, ${withServers(server(0, 1, 2)).slice(1)}`, 'config.json');
  assert.equal(parse('"requestTimeoutMs": 2500').requestTimeoutMs, 2_500);
  assert.equal(
    parse('"requestTimeoutMs": "2500"').requestTimeoutMs,
    2_500,
    'the default unit is milliseconds',
  );
  const config = parse('"requestTimeoutMs": "1 min", "electionTimeoutMs": "2s", "diskStallMsMax": "5s"');
  assert.equal(config.requestTimeoutMs, 60_000);
  assert.deepEqual([config.replica.electionTimeoutMs, config.replica.diskStallMsMax], [2_000, 5_000]);
  assert.throws(() => parse('"requestTimeoutMs": "soon"'), {
    message:
      'config.json: requestTimeoutMs: expected a duration such as 500 (milliseconds) or "30s", got "soon"',
  });
  assert.throws(() => parse('"requestTimeoutMs": 1.5'), /expected a duration .*, got 1.5/);
  assert.throws(() => parse('"requestTimeoutMs": "2h"'), /must be between 1 and 3600000, got 7200000/);
});

test('environment variables override the settings in the file', () => {
  const text = `{"path": "a", "keyBytesMax": 10, "tls": {"cert": "a.pem", "key": "a.key"}, ${withServers(server(0, 1, 2)).slice(1)}`;
  const parse = (environment: Record<string, string>): ClusterConfig =>
    parseConfig(text, '/etc/kvraft/config.json', { environment });
  const config = parse({
    KVRAFT_PATH: 'b',
    KVRAFT_KEY_BYTES_MAX: '20',
    KVRAFT_REQUEST_TIMEOUT_MS: '2s',
    KVRAFT_HTTP_HOSTS: 'a, b',
    KVRAFT_TLS_CA: 'ca.pem',
    KVRAFT_TLS_CLIENT_CERT_AUTH: 'true',
    KVRAFT_BIND: '',
    // These are not settings and must be ignored. Kubernetes sets the last one for a service named kvraft-tls.
    KVRAFT_SERVERS: 'localhost:8000',
    KVRAFT_TLS_PORT: 'tcp://10.0.0.1:8000',
  });
  const { path, keyBytesMax, requestTimeoutMs, httpHosts, tls, variables } = config;
  assert.deepEqual([path, keyBytesMax, requestTimeoutMs, httpHosts], [resolve('b'), 20, 2_000, ['a', 'b']]);
  const files = { cert: '/etc/kvraft/a.pem', key: '/etc/kvraft/a.key', ca: resolve('ca.pem') };
  assert.deepEqual(tls, { ...files, clientCertAuth: true, mode: 'require' });
  assert.deepEqual(variables.toSorted(), [
    'KVRAFT_HTTP_HOSTS',
    'KVRAFT_KEY_BYTES_MAX',
    'KVRAFT_PATH',
    'KVRAFT_REQUEST_TIMEOUT_MS',
    'KVRAFT_TLS_CA',
    'KVRAFT_TLS_CLIENT_CERT_AUTH',
  ]);
  const refused = [
    [{ KVRAFT_CONNECTIONS_MAX: '1e3' }, 'KVRAFT_CONNECTIONS_MAX: expected an integer, got "1e3"'],
    [
      { KVRAFT_KEY_BYTES_MAX: '1e3' },
      'KVRAFT_KEY_BYTES_MAX: must be a size such as 500, 64KiB, 1.5GiB or 20GB, got "1e3"',
    ],
    [{ KVRAFT_KEY_BYTES_MAX: '2KiB' }, 'KVRAFT_KEY_BYTES_MAX: must be between 1 and 1900, got 2048'],
    [{ KVRAFT_FOUNDING: 'none' }, 'KVRAFT_FOUNDING: expected one of majority, all, got "none"'],
    [
      { KVRAFT_TLS_CA: 'a', KVRAFT_TLS_CLIENT_CERT_AUTH: 'yes' },
      /^KVRAFT_TLS_CLIENT_CERT_AUTH: expected true or false, got "yes"/,
    ],
  ] as const;
  for (const [environment, message] of refused)
    assert.throws(() => parse({ KVRAFT_TLS_CA: 'a', ...environment }), { code: 'INVALID_CONFIG', message });
  assert.equal(
    parseConfig(withServers(server(0, 1, 2)), 'c', { environment: { KVRAFT_TLS_PORT: 'x' } }).tls,
    null,
  );
});

test('an election timeout below four heartbeat intervals is rejected', () => {
  const text = `{"electionTimeoutMs": 100, "heartbeatIntervalMs": 50, "servers": [${server(0, 1, 2)}]}`;
  assert.match(fault(text), /electionTimeoutMs: must be at least four times heartbeatIntervalMs, got 100/);
});

test('the error for a missing configuration file mentions --config', () => {
  assert.throws(() => readConfig('/nowhere/config.json'), /ENOENT.*--config/);
});

test('the primary-backup engine is parsed with its monitors and timings', () => {
  const input: ConfigInput = {
    engine: 'primary-backup',
    pingIntervalMs: 50,
    deadPings: 4,
    servers: [{ Id: 0, ClientPort: 8000, LogPort: 9000 }],
    monitors: [
      { id: 0, port: 9100 },
      { Id: 7, Hostname: 'm', Port: 9100 },
    ],
  };
  const { engine, monitors, timings } = parseConfig(JSON.stringify(input), '/etc/kvraft/config.json');
  assert.equal(engine, 'primary-backup');
  assert.deepEqual(monitors, [
    { id: 0, hostname: 'localhost', bind: null, port: 9100 },
    { id: 7, hostname: 'm', bind: null, port: 9100 },
  ]);
  assert.deepEqual(timings, { pingIntervalMs: 50, deadPings: 4 });
});

test('invalid engines and monitors are rejected with the path of the setting', () => {
  const server = '"servers": [{"Id": 0, "ClientPort": 8000, "LogPort": 9000}]';
  const refused: [string, RegExp][] = [
    [`{${server}, "engine": "paxos"}`, /: engine: expected one of raft, primary-backup, got "paxos"$/],
    [`{${server}, "engine": "primary-backup"}`, /: monitors: required setting is missing/],
    [`{${server}, "monitors": [{"Id": 0, "Port": 9100}]}`, /: monitors: only the primary-backup engine/],
    [
      `{${server}, "engine": "primary-backup", "monitors": [{"Id": 0, "Port": 9000}]}`,
      /: monitors\[0\]\.Port: port 9000 on localhost is already used by servers\[0\]\.LogPort$/,
    ],
    [
      `{${server}, "engine": "primary-backup", "monitors": [{"Id": 0, "Port": 9100}, {"Id": 0, "Port": 9101}]}`,
      /: monitors\[1\]\.Id: 0 is already the Id of monitors\[0\]$/,
    ],
  ];
  for (const [text, message] of refused)
    assert.throws(() => parseConfig(text, 'config.json'), { code: 'INVALID_CONFIG', message });
});

test('TLS paths are relative to the configuration file, and all three are required', () => {
  const tls = (text: string): string => `{"tls": ${text}, ${withServers(server(0, 1, 2)).slice(1)}`;
  const config = parseConfig(
    tls('{"cert": "a.pem", "key": "/keys/a", "ca": "ca.pem"}'),
    '/etc/kvraft/c.json',
  );
  assert.deepEqual(config.tls, {
    cert: '/etc/kvraft/a.pem',
    key: '/keys/a',
    ca: '/etc/kvraft/ca.pem',
    mode: 'require',
    clientCertAuth: false,
  });
  assert.equal(parseConfig(withServers(server(0, 1, 2)), 'config.json').tls, null);
  assert.match(
    fault(tls('{"cert": "a", "ca": "b"}')),
    /tls\.key: required setting is missing: give the path/,
  );
  assert.match(
    fault(tls('{"cert": "a", "key": "b", "caFile": "c"}')),
    /tls\.ca: required setting is missing/,
  );
  const wrong = fault(tls('{"cert": "a", "key": "b", "ca": "c", "clientCertAuth": "yes"}'));
  assert.match(wrong, /tls\.clientCertAuth: expected true or false, got "yes"/);
});

test('every duration accepts its minimum as text, in the file and in its variable, and nothing below it', () => {
  const read = (name: string, min: number, text: string): (number | undefined)[] =>
    [
      new ConfigFields('c', '', { [name]: text }),
      new ConfigFields(
        'c',
        '',
        {},
        new Variables({ [`KVRAFT_${name.replace(/[A-Z]/g, '_$&').toUpperCase()}`]: text }),
      ),
    ].map((fields) => fields.milliseconds(name, min, Infinity));
  for (const [name, { accepts }] of CONFIG_SETTINGS) {
    if (accepts.kind !== 'milliseconds') continue;
    const { min } = accepts;
    for (const text of [`${min}`, `${min}ms`, `${min / 1_000}s`])
      assert.deepEqual(read(name, min, text), [min, min]);
    assert.throws(() => read(name, min, min === 0 ? '0.1ms' : '0'), { code: 'INVALID_CONFIG' }, name);
  }
  assert.equal(parseSetting('redisIdleMsMax', '0s'), 0);
});
