/** What a module in `subsystems/` exports: the rows of its status fields, its metrics and the rows of its problems. */
import type { Severity } from '../../api/http/problems.ts';
import type { Permissions } from '../../state/access/permissions.ts';
import type { PrometheusText } from '../metrics/prometheus-text.ts';
import type { Principal } from '../service/access/principal.ts';
import type { Rule } from './facts.ts';
import type { ReplicationFields } from './member-status.ts';
import type { ServerParts } from './parts.ts';

export interface Subsystem<Status> {
  readonly fields: Partial<Fields<Status>>;
  readonly metrics?: Metrics;
  readonly problems?: Problems<Status>;
}

export interface Field<Value> {
  /** `current` is the status of the replica, which is read once for all fields. Undefined omits the field. */
  read(parts: ServerParts, current: ReturnType<ServerParts['replica']['status']>): Value;
  /** The value for a user who is not an administrator. Without this function, such a user does not get the field. */
  othersSee?(value: Exclude<Value, undefined>, permissions: Permissions): Value;
}

/** One row for each field. A field that is not optional cannot be omitted, so its row must say what other users see. */
export type Fields<Status> = {
  readonly [Name in keyof Status]-?: undefined extends Status[Name]
    ? Field<Status[Name]>
    : Required<Field<Status[Name]>>;
};

/** The `othersSee` of a field that is no secret. */
export const all = <Value>(value: Value): Value => value;

/** For an `othersSee` that lists the public properties of an object, so that a new one is hidden. */
export const only = <Value extends object, Name extends keyof Value>(
  value: Value,
  ...names: Name[]
): Pick<Value, Name> =>
  Object.fromEntries(Object.entries(value).filter(([name]) => names.includes(name as Name))) as Pick<
    Value,
    Name
  >;

/** `principal` is null for a client with invalid credentials. */
export type Metrics = (to: PrometheusText, parts: ServerParts, principal: Principal | null) => void;

export interface ProblemRow<Status> {
  /** Applies to the findings that have no severity of their own. */
  readonly severity: Severity;
  /** Orders the problems of one severity across all subsystems. A cause has a lower rank than its effects. */
  readonly rank: number;
  /** The line in docs/diagnosis.md, which `npm run reference` generates. It names any other severity. */
  readonly meaning: string;
  readonly find: Rule<Status>;
}

/** The rows by problem code. `Status` has the fields that the rules read. Programs depend on the codes, so never change one. */
export type Problems<Status> = Readonly<Record<string, ProblemRow<ReplicationFields & Status>>>;
