// Benchmarks kvraft and other stores alternately on this machine. See bench/README.md.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command } from 'commander';
import { compareBuilds } from './builds.ts';
import { systemNames } from './load/job.ts';
import { describeMachine, machineText } from './machine.ts';
import { positive, words } from './options.ts';
import { htmlReport } from './report/html.ts';
import type { Report } from './report/report.ts';
import { failuresOf, jsonReport, markdownReport, textReport } from './report/report.ts';
import { lostWrites, type RowResult } from './report/results.ts';
import { allRows, chooseRows } from './rows/rows.ts';
import { runRows } from './runner.ts';
import { revisionOf, versionOf } from './systems/installed.ts';
import { nodeProgram, nodeVersion, variantsOf } from './systems/variants.ts';

const SYSTEMS = systemNames.filter((name) => name !== 'kvraft-users');
const MIB = 2 ** 20;

interface Options {
  readonly only: readonly string[];
  readonly systems: readonly string[];
  readonly rounds?: number;
  readonly seconds: number;
  readonly warmUp: number;
  readonly minutes: number;
  readonly tailSeconds: number;
  readonly historyMib?: number;
  readonly backlogJobs: number;
  readonly storeKeys: number;
  readonly baseline?: string;
  readonly node: readonly string[];
  readonly clients?: true;
  readonly curves?: true;
  readonly long?: true;
  readonly list?: true;
  readonly against?: string;
  readonly users?: true;
  readonly folder: string;
  readonly json?: string;
  readonly markdown?: string;
  readonly html?: string;
}

function readOptions(): Options {
  return new Command('npm run bench --')
    .description(
      'benchmark kvraft against a bare replicated log, and against etcd, Valkey, Kvrocks, NATS and memcached, if they are installed',
    )
    .option('--only <rows>', 'comma-separated row IDs or ID prefixes', words, [])
    .option('--systems <names>', 'comma-separated systems to measure', words, [...SYSTEMS])
    .option('--rounds <n>', 'number of measurements per system (default: 1, or 5 with --against)', positive)
    .option('--seconds <n>', 'duration of each measurement of writes', positive, 30)
    .option('--warm-up <n>', 'seconds of load before each measurement', positive, 2)
    .option('--minutes <n>', 'duration of the endurance run', positive, 60)
    .option('--tail-seconds <n>', 'duration of the turn in cloud-tail', positive, 600)
    .option('--history-mib <n>', "limit kvraft's history, so that it fills sooner", positive)
    .option('--backlog-jobs <n>', 'number of jobs in the backlog row', positive, 2_000_000)
    .option('--store-keys <n>', 'number of keys in the large store', positive, 10_000_000)
    .option(
      '--baseline <checkout>',
      'an earlier build that also takes turns in the rows of --clients, single-*, million-*, cloud-* and start-five',
    )
    .option(
      '--node <programs>',
      'comma-separated paths of node programs: the first runs the servers, the others are compared with it',
      words,
      [],
    )
    .option('--clients', 'measure only the rows of Redis and etcd clients')
    .option('--curves', 'also measure the curves for the plots (implied by --html)')
    .option('--long', 'also run the long rows, such as the large store and the endurance run')
    .option('--against <checkout>', 'compare with the build in another checkout instead of other stores')
    .option('--users', 'with --against: require authentication in this build')
    .option('--folder <path>', 'data directory, on the disk to measure', tmpdir())
    .option('--json <file>', 'write all samples')
    .option('--markdown <file>', 'write the tables')
    .option('--html <file>', 'write one page with tables and plots')
    .option('--list', 'list the rows')
    .parse()
    .opts<Options>();
}

function writeFiles(report: Report, { json, markdown, html }: Options): void {
  if (json !== undefined) writeFileSync(json, jsonReport(report));
  if (markdown !== undefined) writeFileSync(markdown, markdownReport(report));
  if (html !== undefined) writeFileSync(html, htmlReport(report));
}

async function run(options: Options): Promise<number> {
  const { seconds, warmUp, minutes, tailSeconds, historyMib, backlogJobs, storeKeys } = options;
  const baseline = options.baseline && resolve(options.baseline);
  const [node, ...otherNodes] = options.node.map(nodeProgram);
  const variants = variantsOf(baseline, otherNodes);
  const rounds = options.rounds ?? (options.against === undefined ? 1 : 5);
  const rows = chooseRows(allRows, {
    only: options.only,
    clients: options.clients ?? false,
    curves: options.curves ?? options.html !== undefined,
    long: options.long ?? false,
  });
  if (options.list) {
    for (const { id, group, title } of allRows) console.log(`${id.padEnd(24)} ${group.padEnd(7)} ${title}`);
    return 0;
  }
  mkdirSync(options.folder, { recursive: true });
  const folder = mkdtempSync(join(options.folder, 'kvraft-bench-'));
  // Servers that were just killed may still be closing files.
  process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
  const machine = describeMachine(folder);
  console.error(machineText(machine));
  const effort = {
    rounds,
    measureMs: seconds * 1000,
    warmUpMs: warmUp * 1000,
    enduranceMs: minutes * 60_000,
    tailMs: tailSeconds * 1000,
    backlogJobs,
    storeKeys,
  };
  const setup = {
    folder,
    historyBytes: historyMib && historyMib * MIB,
    baseline,
    node,
  };
  const say = (line: string): void => console.error(line);
  if (options.against !== undefined) {
    console.log(
      await compareBuilds(options.against, rows, { setup, effort, say, withUsers: options.users ?? false }),
    );
    return 0;
  }
  const systems = SYSTEMS.filter(
    (name) => options.systems.includes(name) && (name !== 'baseline' || baseline !== undefined),
  );
  const versions = {
    kvraft: versionOf('kvraft'),
    ...Object.fromEntries(systems.map((name) => [name, versionOf(name)])),
    node: nodeVersion(node),
    ...Object.fromEntries(
      variants.map(({ name, setup }) => [
        name,
        setup.checkout ? revisionOf(setup.checkout) : nodeVersion(setup.node),
      ]),
    ),
  };
  const settings = { rounds, seconds, warmUp, tailSeconds, historyMib };
  const reportOf = (results: readonly RowResult[]): Report => ({ machine, versions, settings, results });
  const results = await runRows(rows, {
    ...{ setup, systems, variants, effort, say },
    onRow: (soFar) => writeFiles(reportOf(soFar), options),
  });
  console.log(textReport(reportOf(results)));
  const lost = lostWrites(results);
  for (const line of lost) console.error(`LOST: ${line}`);
  return lost.length + failuresOf(results).length === 0 ? 0 : 1;
}

// Exit normally, so that the exit handlers stop the servers.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
try {
  process.exit(await run(readOptions()));
} catch (error) {
  console.error((error as Error).message);
  process.exit(1);
}
