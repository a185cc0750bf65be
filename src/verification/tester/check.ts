import type { TextDialect } from '../../server/protocols/text/wire/text-dialects.ts';
import type { System } from './system.ts';

/** One conformance check that the tester runs against a system. */
export interface Check {
  /** The name, in the form `group/check`. It is used to select checks and in machine-readable reports. */
  readonly name: string;
  /** A human-readable description of the rule being checked. */
  readonly about: string;
  /** True if the check starts and kills servers. */
  readonly kills?: boolean;
  /** True if the check expects that a minority of the servers cannot serve. */
  readonly needsMajorityRule?: boolean;
  /** The minimum number of servers that the check needs. */
  readonly serversMin?: number;
  /** Selects the dialects that the check applies to. By default it applies to all. */
  readonly dialects?: (dialect: TextDialect) => boolean;
  /** Throws a `CheckFailure` if the system fails. */
  run(system: System): Promise<void>;
}

/** Returns the reason why the check does not apply to the system, or null if it does. */
export function whyNot(check: Check, system: System): string | null {
  const { control, dialect, servers, monitors } = system.options;
  if (check.kills && control === null) return 'needs servers that the tester starts (--start)';
  if (servers.length < (check.serversMin ?? 1)) return `needs ${check.serversMin} servers`;
  if (check.needsMajorityRule && monitors.length > 0) return 'does not apply to the primary/backup engine';
  if (check.dialects?.(dialect) === false) return `does not apply to the ${dialect.name} dialect`;
  return null;
}
