import { isKeyOp, type Op } from '../../api/ops.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import {
  intersectionOf,
  isInRange,
  oneKey,
  onlyKeyOf,
  touchedBy,
  rangeOf,
  type KeyRange,
} from '../../api/transaction.ts';
import { namedKeys } from '../redis/table.ts';

/** Beyond these sizes, all keys count as changed. */
const KEYS_MAX = 100_000;
const RANGES_MAX = 100;

const ALL_KEYS: KeyRange = { start: '', end: null };

/** The part of the state that can differ, because requests were skipped. */
export class Dependencies {
  /** A skipped request takes no version, so all later versions can differ, whatever their key. */
  readonly #sameVersion: number;
  readonly #keys = new Set<string>();
  #ranges: KeyRange[] = [];
  #hasLeases = false;

  /** `version` is that of the store at the first skipped request. */
  constructor(version: number) {
    this.#sameVersion = version;
  }

  /** Adds what a skipped or affected operation can change. */
  add(op: Op): void {
    this.#hasLeases ||= op.op.startsWith('lease-');
    for (const { right, range } of rangesOf(op)) {
      if (right === 'read') continue;
      const key = onlyKeyOf(range);
      if (key === null) this.#ranges.push(range);
      else this.#keys.add(key);
    }
    if (this.#keys.size <= KEYS_MAX && this.#ranges.length <= RANGES_MAX) return;
    this.#keys.clear();
    this.#ranges = [ALL_KEYS];
  }

  affects(op: Op): boolean {
    if (this.#hasLeases && (op.op.startsWith('lease-') || ('lease' in op && op.lease !== 0))) return true;
    if (comparedVersions(op).some((version) => version > this.#sameVersion)) return true;
    return rangesOf(op).some(({ range }) => this.#overlaps(range));
  }

  #overlaps(range: KeyRange): boolean {
    if (this.#ranges.some((each) => intersectionOf(each, range) !== null)) return true;
    const only = onlyKeyOf(range);
    if (only !== null) return this.#keys.has(only);
    for (const key of this.#keys) if (isInRange(range, key)) return true;
    return false;
  }
}

function rangesOf(op: Op): { readonly right: string; readonly range: KeyRange }[] {
  if (isKeyOp(op)) return [{ right: op.op === 'check' ? 'read' : 'write', range: oneKey(op.key) }];
  if (op.op === 'flush' || op.op === 'lease-revoke') return [{ right: 'write', range: ALL_KEYS }];
  if (op.op === 'transaction' && op.transaction !== null) return [...touchedBy(op.transaction)];
  if (op.op !== 'redis' || op.request === null) return [];
  return [
    ...[...namedKeys(op.request)].map(({ command, right, key, isPrefix }) => ({
      right,
      range:
        isPrefix === true ? rangeOf(command.flags.has('all_databases') ? REDIS_PREFIX : key) : oneKey(key),
    })),
    ...(op.request.watched ?? []).map(({ key }) => ({ right: 'read', range: oneKey(key) })),
  ];
}

function comparedVersions(op: Op): number[] {
  if ('version' in op) return [op.version ?? 0];
  if (op.op === 'redis') return op.request?.watched?.map(({ version }) => version) ?? [];
  if (op.op !== 'transaction') return [];
  return (op.transaction?.conditions ?? []).flatMap(({ by, operand }) =>
    by === 'created' || by === 'modified' ? Number(operand) : [],
  );
}
