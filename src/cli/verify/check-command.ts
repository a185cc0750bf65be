import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { performance } from 'node:perf_hooks';
import { Option, type Command } from 'commander';
import { invalid, messageOf } from '../../common/errors.ts';
import { decodeText, encodingOf } from '../../common/input/text.ts';
import {
  checkHistory,
  clientName,
  modelNames,
  parseHistory,
  reportHtml,
  showText,
  type CheckResult,
  type History,
  type KeyResult,
  type ModelName,
  type Operation,
} from '../../verification/linearizability/index.ts';
import { coloured } from '../terminal/colours.ts';
import { counted } from '../../base/counted.ts';
import { writeOutput } from '../../common/output-files.ts';
import { withExitCodes } from '../program/help.ts';
import { durationOption } from '../program/options.ts';

interface CheckCommandOptions {
  readonly model?: ModelName;
  readonly html?: string;
  readonly timeout: number;
  readonly json?: true;
}

/** The maximum number of non-linearizable keys to print in detail. The HTML report shows all of them. */
const SHOWN_KEYS_MAX = 10;

/** Exit codes by verdict. An invalid file or argument exits with 2. */
const exitCodeOf = { ok: 0, illegal: 1, unknown: 3 } as const;

/** `kvraft check` tests a history of operations for linearizability (docs/internals/history-format.md). */
export function registerCheck(program: Command): void {
  withExitCodes(program.command('check'), {
    0: 'linearizable',
    1: 'not linearizable',
    2: 'invalid usage or history file',
    3: 'not decided in time',
  })
    .summary('check linearizability')
    .description('check whether a recorded history of operations is linearizable')
    .argument(
      '<file>',
      'history file with one operation per line (see docs/internals/history-format.md), or - for standard input',
    )
    .addOption(
      new Option('--model <model>', 'model to check against; by default, inferred from the history').choices(
        modelNames,
      ),
    )
    .option('--html <file>', 'write an HTML report that shows the history and any violations')
    .addOption(durationOption('--timeout <duration>', 'give up after this time', '60s'))
    .option('--json', 'print the result as JSON')
    .action((file: string, options: CheckCommandOptions) => {
      process.exitCode = exitCodeOf[runCheck(file, options).verdict];
    });
}

function runCheck(file: string, options: CheckCommandOptions): CheckResult {
  const history = readHistory(file);
  const endMs = performance.now() + options.timeout;
  const result = checkHistory(history, {
    ...(options.model === undefined ? {} : { model: options.model }),
    stepsMax: Infinity,
    shouldStop: () => performance.now() > endMs,
  });
  const title = file === '-' ? 'standard input' : basename(file);
  if (options.html !== undefined) writeReport(options.html, reportHtml(title, history, result));
  console.log(options.json ? JSON.stringify(summaryOf(history, result)) : describe(title, history, result));
  return result;
}

function readHistory(file: string): History {
  const name = file === '-' ? 'standard input' : file;
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(file === '-' ? 0 : file);
  } catch (error) {
    throw invalid(`cannot read ${name}: ${messageOf(error)}`);
  }
  if (encodingOf(name, bytes).unitBytes === 2) bytes = Buffer.from(decodeText(name, bytes));
  try {
    return parseHistory(bytes);
  } catch (error) {
    throw invalid(`${name}: ${messageOf(error)}`);
  }
}

function writeReport(file: string, html: string): void {
  try {
    writeOutput(file, html);
  } catch (error) {
    throw invalid(`cannot write ${file}: ${messageOf(error)}`);
  }
}

/** The result as `--json` prints it. Operations are identified by their zero-based index in the history. */
function summaryOf(
  history: History,
  { verdict, model, checked, steps, limit, keys, versionFaults }: CheckResult,
): object {
  const undecided = keys.filter((key) => key.verdict === 'unknown').map(({ key }) => showText(key));
  const illegal = keys
    .filter((key) => key.verdict === 'illegal')
    .map(({ key, operations, order, blocked }) => ({
      key: showText(key),
      operations: operations.length,
      order,
      ...blocked,
    }));
  return {
    verdict,
    model,
    operations: history.operations.length,
    checked,
    keys: keys.length,
    steps,
    limit,
    illegal,
    undecided,
    versionFaults,
  };
}

function describe(title: string, history: History, result: CheckResult): string {
  const { verdict, model, checked, keys, versionFaults } = result;
  const words = {
    ok: coloured(process.stdout, 'green', 'linearizable'),
    illegal: coloured(process.stdout, 'red', 'NOT linearizable'),
    unknown: coloured(process.stdout, 'yellow', 'not decided'),
  };
  const size = `${count(checked, 'operation')} on ${count(keys.length, 'key')}, model ${model}`;
  const lines = [`${title}: ${words[verdict]} (${size})`];
  for (const { message } of versionFaults.slice(0, SHOWN_KEYS_MAX)) lines.push(`  ${message}`);
  if (versionFaults.length > SHOWN_KEYS_MAX)
    lines.push(`  and ${versionFaults.length - SHOWN_KEYS_MAX} more version errors`);
  const illegal = keys.filter((key) => key.verdict === 'illegal');
  for (const key of illegal.slice(0, SHOWN_KEYS_MAX)) lines.push(...describeIllegal(key, history));
  if (illegal.length > SHOWN_KEYS_MAX) lines.push(`  and ${illegal.length - SHOWN_KEYS_MAX} more keys`);
  const undecided = keys.filter((key) => key.verdict === 'unknown').length;
  if (undecided > 0)
    lines.push(`  not decided: ${undecided} of ${count(keys.length, 'key')}; out of ${result.limit}`);
  return lines.join('\n');
}

function count(n: number, noun: string): string {
  return counted(n, noun, n.toLocaleString('en'));
}

function describeIllegal({ key, operations, order, blocked }: KeyResult, history: History): string[] {
  if (blocked === undefined) return [];
  const { client, kind, callMs, returnMs } = history.operations[blocked.operation] as Operation;
  return [
    `  key ${showText(key)}: cannot linearize the ${kind} by ${clientName(client)} (${callMs} to ${returnMs} ms)`,
    `    ${blocked.reason}`,
    `    this follows a legal order of ${order.length} of the ${count(operations.length, 'operation')}; no other order admits the operation either`,
  ];
}
