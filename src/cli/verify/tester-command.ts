import { randomInt } from 'node:crypto';
import { InvalidArgumentError, Option, type Command } from 'commander';
import { invalid, messageOf } from '../../common/errors.ts';
import { splitList, trimWord } from '../../common/input/words.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { clientFiles } from '../../server/config/security.ts';
import { readConfig } from '../../server/config/config.ts';
import { ProcessControl } from '../../verification/tester/process-control.ts';
import { formatJunit, formatResult, formatSummary, summarize } from '../../verification/tester/report.ts';
import { allChecks, chooseChecks, runChecks, type CheckResult } from '../../verification/tester/run.ts';
import { System, type Server, type SystemOptions } from '../../verification/tester/system.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import {
  textDialectNames,
  textDialects,
  type TextDialectName,
} from '../../server/protocols/text/wire/text-dialects.ts';
import { counted } from '../../base/counted.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { writeOutput } from '../../common/output-files.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { durationOption } from '../program/options.ts';
import { onSignals, STOP_SIGNALS } from '../terminal/signals.ts';

interface TesterOptions {
  readonly config: string;
  readonly dialect: TextDialectName;
  readonly start?: string;
  readonly host: string;
  readonly ports?: readonly number[];
  readonly only?: readonly string[];
  readonly skip?: readonly string[];
  readonly seed?: number;
  readonly scale: number;
  readonly patience: number;
  readonly silence: number;
  readonly list?: true;
  readonly json?: true;
  readonly junit?: string;
}

const SEEDS = 2 ** 31;
const SCALE_MAX = 1_000;

export function registerTester(program: Command): void {
  withExitCodes(program.command('tester'), { ...basicExitCodes, 0: 'all checks passed', 1: 'a check failed' })
    .summary('run black-box tests')
    .description('run black-box tests over TCP against any implementation of the text protocol')
    .option('-c, --config <file>', 'file with the Id, Hostname and ClientPort of each server', 'config.json')
    .addOption(
      new Option('--dialect <name>', 'protocol dialect of the servers')
        .choices(textDialectNames)
        .default('kvraft'),
    )
    .option(
      '--start <command>',
      'shell command that starts the server {id}; lets the tester start and kill servers',
    )
    .option('--host <host>', 'host of the running servers, for --ports', 'localhost')
    .option('--ports <list>', 'comma-separated ports of running servers, whose IDs count from 0', parsePorts)
    .option(
      '--only <words>',
      'run only checks whose name contains one of these comma-separated words',
      splitList,
    )
    .option('--skip <words>', 'skip checks whose name contains one of these comma-separated words', splitList)
    .option('--seed <number>', 'random seed; every run prints its seed', parseCount)
    .option('--scale <factor>', 'multiplier for the random and concurrent workloads', parseScale, 1)
    .addOption(durationOption('--patience <duration>', 'how long to wait for an expected event', '20s'))
    .addOption(
      durationOption(
        '--silence <duration>',
        'how long to wait to confirm that an event does not occur',
        '2s',
      ),
    )
    .option('--list', 'list the checks without running them')
    .option('--json', 'print the results as JSON')
    .option('--junit <file>', 'write the results as JUnit XML')
    .addHelpText(
      'after',
      `
Without --start, the servers must already be running, and checks that kill
servers are skipped.

Examples:
  kvraft tester --start 'kvraft server {id}'
  kvraft tester --dialect raft-golang --start './bin/kvstore {id}'
  kvraft tester --dialect redirect --host localhost --ports 9000,9001,9002`,
    )
    .action(async (options: TesterOptions) => {
      if (options.list) {
        for (const { name, about } of allChecks) console.log(`${name.padEnd(26)}${about}`);
        return;
      }
      process.exitCode = await test(options);
    });
}

async function test(options: TesterOptions): Promise<number> {
  const checks = chooseChecks(options.only ?? [], options.skip);
  if (checks.length === 0) {
    throw invalid('no check matches: use --list to see the names');
  }
  if (options.start !== undefined && !options.start.includes('{id}')) {
    throw invalid('--start must contain {id}, which is replaced by the ID of each server');
  }
  const seed = options.seed ?? randomInt(SEEDS);
  const { servers, monitors } = await addressesOf(options);
  const control = options.start === undefined ? null : new ProcessControl(options.start);
  const system = new System({
    servers,
    monitors,
    dialect: textDialects[options.dialect],
    control,
    clock: nodeClock,
    prng: createPrng(seed),
    patienceMs: options.patience,
    silenceMs: options.silence,
    scale: options.scale,
    keyPrefix: `t${nodeClock.wallMs().toString(36)}`,
  });
  const print = (line: string): void => void (options.json || console.log(line));
  print(`${counted(servers.length, 'server')}, dialect ${options.dialect}, seed ${seed}`);
  if (control !== null) {
    await refuseRunning(system);
    await requireMonitors(system);
  }
  const results = await withSignals(control, () =>
    runChecks(system, checks, (result) => print(formatResult(result))),
  );
  report(options, seed, servers, results);
  return summarize(results).failed === 0 ? exitCodes.done : exitCodes.failed;
}

/** Fails if a port is already in use, because the tester would then test a server that it did not start. */
async function refuseRunning(system: System): Promise<void> {
  for (const server of system.servers) {
    if (!(await system.listens(server))) continue;
    const where = `${server.host}:${server.port}`;
    const message = `${where} is already in use: stop server ${server.id}, or omit --start`;
    throw invalid(message);
  }
}

async function requireMonitors(system: System): Promise<void> {
  for (const monitor of system.options.monitors) {
    if (await system.listens(monitor)) continue;
    throw invalid(
      `monitor ${monitor.id} is not running, and --start starts only the servers: first start each monitor with kvraft monitor <id>`,
    );
  }
}

/** Kills the started servers when the run finishes, fails or is interrupted. */
async function withSignals<T>(control: ProcessControl | null, run: () => Promise<T>): Promise<T> {
  const stop = (): void => {
    console.error('kvraft: interrupted');
    // `killAll` sends the signals synchronously, so there is no need to await it before exiting.
    void control?.killAll();
    process.exit(exitCodes.failed);
  };
  onSignals(STOP_SIGNALS, stop);
  try {
    return await run();
  } finally {
    await control?.killAll();
  }
}

function report(
  { dialect, json, junit }: TesterOptions,
  seed: number,
  servers: readonly Server[],
  results: readonly CheckResult[],
): void {
  const summary = summarize(results);
  if (json)
    console.log(
      JSON.stringify({
        dialect,
        seed,
        servers: servers.map(({ id, host, port }) => ({ id, host, port })),
        ...summary,
        results,
      }),
    );
  else console.log(formatSummary(summary));
  if (junit === undefined) return;
  const text = formatJunit(results, { dialect, seed: String(seed), servers: String(servers.length) });
  try {
    writeOutput(junit, text);
  } catch (error) {
    throw invalid(`cannot write ${junit}: ${messageOf(error)}`);
  }
}

/**
 * A server's address is that of a dedicated listener for the dialect if one is configured, and otherwise its ClientPort.
 */
async function addressesOf({
  config: file,
  dialect,
  host,
  ports,
}: TesterOptions): Promise<Pick<SystemOptions, 'servers' | 'monitors'>> {
  if (ports !== undefined) return { servers: ports.map((port, id) => ({ id, host, port })), monitors: [] };
  const config = readConfig(file, { dialect });
  const tls = await openTls(config.tls && clientFiles(config.tls));
  const servers = config.servers.map(({ id, hostname, clientPort, listeners }) => {
    const same = listeners.find((listener) => listener.protocol === 'text' && listener.dialect === dialect);
    return { id, host: hostname, port: same?.port ?? clientPort, tls };
  });
  return {
    servers,
    monitors: config.monitors.map(({ id, hostname, port }) => ({ id, host: hostname, port })),
  };
}

function parsePorts(text: string): number[] {
  const ports = text
    .split(',')
    .map(trimWord)
    .map((part) => {
      const port = Number(part);
      if (!/^\d{1,5}$/.test(part) || port < 1 || port > 65_535) {
        throw new InvalidArgumentError('must be comma-separated port numbers from 1 to 65535');
      }
      return port;
    });
  if (new Set(ports).size < ports.length) throw new InvalidArgumentError('a port is listed twice');
  return ports;
}

function parseCount(text: string): number {
  if (!/^\d{1,10}$/.test(text)) throw new InvalidArgumentError('must be a whole number of at most 10 digits');
  return Number(text);
}

function parseScale(text: string): number {
  const scale = parseCount(text);
  if (scale < 1 || scale > SCALE_MAX)
    throw new InvalidArgumentError(`must be a whole number from 1 to ${SCALE_MAX}`);
  return scale;
}
