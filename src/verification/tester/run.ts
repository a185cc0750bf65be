import { messageOf } from '../../common/errors.ts';
import { basicChecks } from './checks/basic.ts';
import { expiryChecks } from './checks/expiry.ts';
import { failureChecks } from './checks/failures.ts';
import { historyChecks } from './checks/history.ts';
import { inputChecks } from './checks/input.ts';
import { orderChecks } from './checks/order.ts';
import { raceChecks } from './checks/races.ts';
import { redirectChecks } from './checks/redirects.ts';
import { valueChecks } from './checks/values.ts';
import { whyNot, type Check } from './check.ts';
import { CheckFailure, Inapplicable } from './failure.ts';
import type { System } from './system.ts';
import { Unreachable } from './tcp-connection.ts';

/** All checks in execution order: simple ones first, and those that kill servers last. */
export const allChecks: readonly Check[] = [
  ...basicChecks,
  ...redirectChecks,
  ...valueChecks,
  ...orderChecks,
  ...inputChecks,
  ...expiryChecks,
  ...raceChecks,
  ...historyChecks,
  ...failureChecks,
];

/** The name under which a cluster that never becomes ready is reported. It is not in `allChecks`. */
const readyName = 'system/ready';

export type Verdict = 'passed' | 'failed' | 'left out';

export interface CheckResult {
  readonly name: string;
  readonly about: string;
  readonly verdict: Verdict;
  readonly durationMs: number;
  /** The failure message or the reason for skipping the check. Empty if the check passed. */
  readonly message: string;
}

/** Returns the checks whose names contain a word in `only` (all if it is empty) and no word in `skip`. */
export const chooseChecks = (only: readonly string[], skip: readonly string[] = []): Check[] =>
  allChecks.filter(
    ({ name }) =>
      (only.length === 0 || only.some((word) => name.includes(word))) &&
      !skip.some((word) => name.includes(word)),
  );

/**
 * Runs the checks in order, waiting for the system to be ready before each. Passes each result to `onResult`,
 * and resolves with all of them.
 */
export async function runChecks(
  system: System,
  checks: readonly Check[],
  onResult: (result: CheckResult) => void = () => undefined,
): Promise<CheckResult[]> {
  const results: CheckResult[] = [];
  const add = (result: CheckResult): void => {
    results.push(result);
    onResult(result);
  };
  for (const check of checks) {
    const reason = whyNot(check, system);
    if (reason !== null) {
      add({ name: check.name, about: check.about, verdict: 'left out', durationMs: 0, message: reason });
      continue;
    }
    const unready = await timed(system, readyName, 'all servers are up and serving requests', () =>
      restore(system),
    );
    if (unready.verdict === 'failed') {
      add(unready);
      break;
    }
    add(await timed(system, check.name, check.about, () => check.run(system)));
  }
  return results;
}

/** Starts or resumes every server and waits until the system is ready. */
async function restore(system: System): Promise<void> {
  const { control } = system.options;
  if (control !== null) {
    for (const { id } of system.servers) {
      if (control.running.includes(id)) control.resume(id);
      else control.start(id);
    }
  }
  await system.ready();
}

async function timed(
  system: System,
  name: string,
  about: string,
  body: () => Promise<void>,
): Promise<CheckResult> {
  const startMs = system.nowMs();
  const message = await judge(system, body);
  system.dropAll();
  const durationMs = Math.round(system.nowMs() - startMs);
  if (message instanceof Inapplicable) {
    return { name, about, verdict: 'left out', durationMs, message: message.message };
  }
  return { name, about, verdict: message === null ? 'passed' : 'failed', durationMs, message: message ?? '' };
}

/** Runs `body` and returns the failure message, or null on success. An unexpected server exit is also a failure. */
async function judge(system: System, body: () => Promise<void>): Promise<string | Inapplicable | null> {
  const faults: string[] = [];
  try {
    await body();
  } catch (error) {
    if (error instanceof Inapplicable) return error;
    if (!(error instanceof CheckFailure || error instanceof Unreachable)) throw error;
    faults.push(messageOf(error));
  }
  faults.push(...(system.options.control?.takeDeaths() ?? []));
  return faults.length === 0 ? null : faults.join('; ');
}
