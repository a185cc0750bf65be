/**
 * Programs that increment a key ten times a second through one client object, and print `ok` or the error for each command.
 * Their arguments are a host name, a password, the address of the server to begin with, and the client's options as JSON.
 */
import { dirname, join } from 'node:path';
import { platforms } from '../platforms.ts';
import { programFile } from '../programs.ts';

/** Like a web server, a Node.js program sends further commands while earlier ones wait. */
const nodeProgram = (connect: string, close: string, each = ''): string[] => [
  process.execPath,
  '--eval',
  `const load = require('node:module').createRequire(${JSON.stringify(join(platforms, 'package.json'))});
  const [host, password, address, text] = process.argv.slice(1);
  const { listens = true, deadlineMs, ...options } = JSON.parse(text);
  (async () => {
    let client;
    do {
      client?.${close}();
      client = ${connect};
    } while (!(await (client.call?.('CLIENT', 'INFO') ?? client.sendCommand(['CLIENT', 'INFO']))).includes('laddr=' + address + ':'));
    if (listens) client.on('error', () => {});
    ${each}
    setInterval(() => client.incr('visits').then(() => console.log('ok'), (error) => console.log(String(error))), 100);
  })();`,
];

/** The check that docs/redis-replicas.md#clients describes. */
const WATCHDOG = `if (deadlineMs) (async () => {
  const { setTimeout: sleep } = require('node:timers/promises');
  for (;;) {
    const reply = await Promise.race([client.ping().catch(() => 'error'), sleep(deadlineMs)]);
    if (reply === undefined) {
      client.destroy();
      client = client.duplicate().on('error', () => {});
      client.connect().catch(() => {});
    } else await sleep(1000);
  }
})();`;

const PYTHON = `
import json, sys, time, redis
host, password, address, options = sys.argv[1:]
while True:
    client = redis.Redis(host=host, password=password, **json.loads(options))
    if client.client_info()['laddr'].startswith(address + ':'):
        break
    client.close()
    time.sleep(0.02)
while True:
    try:
        client.incr('visits')
        print('ok', flush=True)
    except redis.RedisError as error:
        print(repr(error), flush=True)
    time.sleep(0.1)
`;

const PHP = `
[, $host, $password, $address, $text] = $argv;
$options = json_decode($text, true);
$connect = function () use ($host, $password, $options) {
    $client = new Redis();
    $client->connect($host, 6379, $options['timeout'] ?? 0, null, 0, $options['read_timeout'] ?? 0, ['auth' => $password]);
    return $client;
};
do {
    usleep(20000);
    $client = $connect();
} while (!str_contains($client->rawCommand('CLIENT', 'INFO'), "laddr=$address:"));
while (true) {
    try {
        $client ??= $connect();
        echo is_int($client->incr('visits')) ? "ok\\n" : "failed\\n";
    } catch (RedisException $error) {
        echo $error->getMessage(), "\\n";
        if ($options['reconnects'] ?? false) $client = null;
    }
    usleep(100000);
}
`;

export const clientPrograms = {
  ioredis: () => nodeProgram(`new (load('ioredis').Redis)({ host, password, ...options })`, 'disconnect'),
  'node-redis': () =>
    nodeProgram(
      `await load('redis').createClient({ password, socket: { host, ...options } }).connect()`,
      'destroy',
      WATCHDOG,
    ),
  'redis-py': () => [join(dirname(programFile('celery')), 'python'), '-c', PYTHON],
  phpredis: () => [programFile('php'), '-r', PHP, '--'],
} satisfies Record<string, () => string[]>;
