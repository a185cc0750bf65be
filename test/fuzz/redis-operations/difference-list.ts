/** A list of accepted differences. A tester fails on any other difference, and on a listed one that it no longer finds. */
import { matchesGlob } from '#dist/base/glob.js';

/** What was compared. The subject of a difference is a command, a parameter, a field or an action. */
export type Kind =
  | 'missing command'
  | 'reply'
  | 'missing parameter'
  | 'default'
  | 'directive'
  | `${'refused' | 'ignored' | 'accepted'} CONFIG SET`
  | 'INFO'
  | 'login'
  | 'exit'
  | 'files'
  | 'snapshot'
  | 'question'
  | 'start'
  | 'data'
  | 'role'
  | 'read'
  | 'write'
  | 'reach'
  | 'Sentinel'
  | 'field';

export interface Finding {
  readonly kind: Kind;
  /** One word, such as the name of a command. */
  readonly subject: string;
  readonly valkey: unknown;
  readonly kvraft: unknown;
}

export type Cost = 'more power' | 'less availability';

export interface Difference {
  readonly text: string;
  /** An entry covers a finding that has a cost only if it names that cost, and the reason to accept it. */
  readonly costs?: Readonly<Partial<Record<Cost, string>>>;
  /**
   * The subjects, separated by white space. An object maps them to what kvraft does instead, and accepts nothing else. Both are glob
   * patterns.
   */
  readonly cases: Readonly<Partial<Record<Kind, string | Readonly<Record<string, string>>>>>;
}

interface Case {
  readonly kind: string;
  readonly pattern: string;
  readonly outcome: string;
  readonly costs: Difference['costs'];
}

/** The outcome of these kinds is `ok` or a refusal, followed by the servers that the command has changed, as in `ok at A B`. */
const ATTEMPTS: readonly Kind[] = ['read', 'write', 'reach'];

function costOf({ kind, valkey, kvraft }: Finding): Cost | null {
  if (!ATTEMPTS.includes(kind)) return null;
  const [expected, actual] = [String(valkey).split(' '), String(kvraft).split(' ')];
  if (expected[0] === 'ok' && actual[0] !== 'ok') return 'less availability';
  return actual.some((word) => /^(ok|[A-Z])$/.test(word) && !expected.includes(word)) ? 'more power' : null;
}

const concerns = (listed: Case, kind: Kind, subject: string): boolean =>
  listed.kind === kind && matchesGlob(listed.pattern, subject);

function covers(listed: Case, finding: Finding): boolean {
  const cost = costOf(finding);
  return (
    concerns(listed, finding.kind, finding.subject) &&
    matchesGlob(listed.outcome, String(finding.kvraft)) &&
    (cost === null || listed.costs?.[cost] !== undefined)
  );
}

function describe(finding: Finding): string {
  const { kind, subject, valkey, kvraft } = finding;
  const cost = costOf(finding);
  return `${kind}: ${subject}: ${JSON.stringify(kvraft)} instead of ${JSON.stringify(valkey)}${cost === null ? '' : ` (${cost})`}`;
}

export class DifferenceList {
  readonly #entries: Readonly<Record<string, Difference>>;
  readonly #cases: readonly Case[];

  /** The keys are the titles in the manual. */
  constructor(entries: Readonly<Record<string, Difference>>) {
    this.#entries = entries;
    this.#cases = Object.values(entries).flatMap(({ cases, costs }) =>
      Object.entries(cases).flatMap(([kind, listed]) =>
        Object.entries(typeof listed === 'string' ? { [listed]: '*' } : listed).flatMap(
          ([subjects, outcome]) =>
            subjects.split(/\s+/).map((pattern) => ({ kind, pattern, outcome, costs })),
        ),
      ),
    );
  }

  /** The items of the list in the manual. */
  get markdown(): string[] {
    return Object.entries(this.#entries).map(([title, { text, costs = {} }]) => {
      const reasons = Object.values(costs).map((reason) => `Reason: ${reason}.`);
      return [`- **${title}.** ${text}`, ...reasons].join(' ');
    });
  }

  /** The pattern for what kvraft does instead, or undefined if it must do what Valkey does. */
  outcomeOf(kind: Kind, subject: string): string | undefined {
    return this.#cases.find((listed) => concerns(listed, kind, subject))?.outcome;
  }

  has(kind: Kind, subject: string): boolean {
    return this.outcomeOf(kind, subject) !== undefined;
  }

  /** Describes the findings that the list does not cover. */
  unlisted(findings: readonly Finding[]): string[] {
    return findings.filter((finding) => !this.#cases.some((listed) => covers(listed, finding))).map(describe);
  }

  /** Names the cases that cover none of the findings. */
  unseen(findings: readonly Finding[]): string[] {
    return this.#cases
      .filter((listed) => !findings.some((finding) => covers(listed, finding)))
      .map(({ kind, pattern }) => `${kind}: ${pattern}`);
  }
}
