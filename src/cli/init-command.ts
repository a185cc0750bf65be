import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { InvalidArgumentError, Option, type Command } from 'commander';
import { KvraftError } from '../base/errors.ts';
import { PRIVATE_FILE } from '../base/private-files.ts';
import { parseConfig, type ClusterConfig } from '../server/config.ts';
import { localServers, plainServers, withSentinel, type PlainServer } from '../server/plain-config.ts';
import { counted } from './counted.ts';
import { basicExitCodes, withExitCodes } from './help.ts';
import { configOption } from './options.ts';
import { configText } from './printed-commands.ts';

/** The secret file is created in the same directory as the configuration. */
const SECRET_FILE = 'cluster-secret';
const SECRET_BYTES = 32;

interface InitOptions {
  readonly config: string;
  readonly servers?: number;
  readonly sentinel?: true;
  readonly force?: true;
}

export function registerInit(program: Command): void {
  withExitCodes(program.command('init'), basicExitCodes)
    .summary('write a config.json')
    .description(
      'write a config.json for one or more servers, and a secret with which the servers authenticate each other',
    )
    .argument('[hosts...]', 'host of each server, such as kv-0.example or 10.0.0.10 (default: this machine)')
    .addOption(
      new Option('--servers <count>', 'number of servers to run on this machine').argParser(parseSize),
    )
    .addOption(configOption())
    .option('--sentinel', 'give each server a Redis port and a separate Sentinel port')
    .option('--force', 'overwrite an existing configuration file')
    .action((hosts: readonly string[], options: InitOptions) => {
      const { config: file, servers = hosts.length || 1, force = false } = options;
      if (hosts.length > 0 && servers !== hosts.length) {
        const message = `--servers ${servers} does not match ${counted(hosts.length, 'host')}: specify one host per server, or none`;
        throw new KvraftError('INVALID_ARGUMENT', message);
      }
      const entries = hosts.length > 0 ? plainServers(hosts) : localServers(servers);
      const text = fileText(options.sentinel ? entries.map(withSentinel) : entries);
      const config = parseConfig(text, file);
      write(file, text, force);
      writeSecret(join(dirname(file), SECRET_FILE));
      console.log(nextSteps(file, config));
    });
}

function parseSize(text: string): number {
  if (!/^[1-9]$/.test(text)) throw new InvalidArgumentError('a cluster must have 1 to 9 servers');
  return Number(text);
}

/** Formats the configuration with one line per server, so that it is easy to read and edit. */
function fileText(servers: readonly PlainServer[]): string {
  const lines = servers.map((server) => {
    const fields = Object.entries(server).map(
      ([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value)}`,
    );
    return `    { ${fields.join(', ')} }`;
  });
  return `{\n  "path": "./data",\n  "clusterSecretFile": "${SECRET_FILE}",\n  "servers": [\n${lines.join(',\n')}\n  ]\n}\n`;
}

function write(file: string, text: string, force: boolean): void {
  try {
    writeFileSync(file, text, { flag: force ? 'w' : 'wx' });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cause;
    throw new KvraftError('INVALID_ARGUMENT', `${file} already exists: use --force to overwrite it`, {
      cause,
    });
  }
}

/** Keeps an existing secret, because running servers may be using it. */
function writeSecret(file: string): void {
  try {
    writeFileSync(file, `${randomBytes(SECRET_BYTES).toString('base64')}\n`, {
      flag: 'wx',
      mode: PRIVATE_FILE,
    });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

function nextSteps(file: string, { servers }: ClusterConfig): string {
  const config = configText(file);
  const hosts = new Set(servers.map(({ hostname }) => hostname));
  const named = `${file} defines ${counted(servers.length, 'server')}`;
  if (hosts.size === 1 && hosts.has('localhost'))
    return `${named} on this machine. Run:\n  npx kvraft cluster${config}`;
  const starts = servers.map(({ id, hostname }) => `  kvraft server ${id}${config}   # on ${hostname}`);
  const secret = join(dirname(file), SECRET_FILE);
  return [`${named}. Copy this file and ${secret} to each machine, and run:`, ...starts].join('\n');
}
