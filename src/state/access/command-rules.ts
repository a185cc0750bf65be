/** Evaluates the command rules of one role as Redis does: no command is allowed at first, and the last rule that covers one decides. */
import { limits } from '../../common/limits.ts';

/** Returns undefined for a command that kvraft does not have. A subcommand is `container|name`. */
export type DescribeCommand = (
  command: string,
) => { readonly flags: readonly string[]; readonly categories: readonly string[] } | undefined;

/** Whether a command is allowed, or the first arguments with which it is, as after `+select|0`. */
type Verdict = boolean | ReadonlySet<string>;

export class CommandRules {
  readonly #rules: readonly string[];
  readonly #describe: DescribeCommand;
  readonly #verdicts = new Map<string, Verdict>();

  constructor(rules: readonly string[], describe: DescribeCommand) {
    this.#rules = rules;
    this.#describe = describe;
  }

  get allowsAll(): boolean {
    return this.#rules.at(-1) === '+@all';
  }

  /** Without its first argument, a command that is allowed only with certain ones is not allowed. */
  allows(command: string, first?: string): boolean {
    const verdict = this.#verdictOf(command);
    if (typeof verdict === 'boolean') return verdict;
    return first !== undefined && first.length <= limits.prefixBytesMax && verdict.has(first.toLowerCase());
  }

  /** Whether the command is allowed with any arguments, or with certain ones. */
  allowsSome(command: string): boolean {
    return this.#verdictOf(command) !== false;
  }

  /** The only first arguments with which a command is allowed, or null if it is allowed with any. */
  firstArgumentsOf(command: string): readonly string[] | null {
    const verdict = this.#verdictOf(command);
    return verdict === true ? null : verdict === false ? [] : [...verdict];
  }

  #verdictOf(command: string): Verdict {
    const known = this.#verdicts.get(command);
    if (known !== undefined) return known;
    const [container = ''] = command.split('|', 1);
    const own = this.#describe(command);
    const categories = ['all', ...(own?.categories ?? []), ...(this.#describe(container)?.categories ?? [])];
    const names = new Set([command, container, ...categories.map((category) => `@${category}`)]);
    let verdict: Verdict = false;
    for (const rule of this.#rules) {
      if (names.has(rule.slice(1))) verdict = rule.startsWith('+');
      else if (verdict !== true && rule.startsWith(`+${command}|`))
        verdict = new Set<string>([...(verdict === false ? [] : verdict), rule.slice(command.length + 2)]);
    }
    if (own?.flags.includes('no_auth') === true) verdict = true;
    // A script can ask about any name.
    if (own !== undefined) this.#verdicts.set(command, verdict);
    return verdict;
  }
}
