/** Adds up the samples of one server, and the reports of several. */
import type { ClientIdentity, ClientLoad, CommandLoad, Load } from '../../../api/http/top.ts';
import { databaseOf, nameOffset } from '../../../api/redis/request.ts';
import { clientId } from './executed.ts';

export interface Sample {
  readonly client: ClientIdentity;
  readonly command: string;
  readonly script: string | undefined;
  readonly keys: readonly string[];
  readonly isWrite: boolean;
  readonly durationMs: number;
  readonly bytes: number;
}

/** `key` is a key or prefix of the store, with one character per byte. */
export type StoreKeyLoad = Load & { readonly key: string };

export interface LoadReport {
  readonly total: Load;
  readonly commands: readonly CommandLoad[];
  readonly keys: readonly StoreKeyLoad[];
  readonly prefixes: readonly StoreKeyLoad[];
  readonly clients: readonly ClientLoad[];
}

/** The orders in which rows can be listed. */
const LOAD_ORDERS = { rate: 'perSecond', time: 'busyMsPerSecond', bytes: 'bytesPerSecond' } as const;

export type LoadOrder = keyof typeof LOAD_ORDERS;

type Sum = { -readonly [Field in keyof Load]: number };

const NO_LOAD: Load = { perSecond: 0, writesPerSecond: 0, busyMsPerSecond: 0, bytesPerSecond: 0 };
const PREFIX_LEVELS = 2;

function addTo(sum: Sum, load: Load): void {
  sum.perSecond += load.perSecond;
  sum.writesPerSecond += load.writesPerSecond;
  sum.busyMsPerSecond += load.busyMsPerSecond;
  sum.bytesPerSecond += load.bytesPerSecond;
}

class Rows<Name extends object> {
  readonly #rows = new Map<string, Name & Sum>();

  add(id: string, name: Name, load: Load): void {
    let row = this.#rows.get(id);
    if (row === undefined) this.#rows.set(id, (row = Object.assign({}, name, NO_LOAD)));
    addTo(row, load);
  }

  highest(order: LoadOrder, limit: number): (Name & Load)[] {
    const field = LOAD_ORDERS[order];
    return [...this.#rows.values()].sort((a, b) => b[field] - a[field]).slice(0, limit);
  }
}

/** The prefixes that end at the first separators of a key's name. */
function prefixesOf(key: string, databases: number): string[] {
  const prefixes: string[] = [];
  let at = nameOffset(databaseOf(key, databases));
  // A leading separator, as in etcd's keys, separates nothing.
  while (++at < key.length && prefixes.length < PREFIX_LEVELS)
    if (key[at] === ':' || key[at] === '/') prefixes.push(key.slice(0, at + 1));
  return prefixes;
}

export class LoadTotals {
  readonly #total: Sum = { ...NO_LOAD };
  readonly #commands = new Rows<Omit<CommandLoad, keyof Load>>();
  readonly #keys = new Rows<{ readonly key: string }>();
  readonly #prefixes = new Rows<{ readonly key: string }>();
  readonly #clients = new Rows<ClientIdentity>();

  /** A request counts once for each of its keys and prefixes, and its time and bytes are divided among its keys. */
  addSample(
    { client, command, script, keys, isWrite, durationMs, bytes }: Sample,
    perSecond: number,
    databases: number,
  ): void {
    const loadOf = (share: number): Load => ({
      perSecond,
      writesPerSecond: isWrite ? perSecond : 0,
      busyMsPerSecond: share * perSecond * durationMs,
      bytesPerSecond: share * perSecond * bytes,
    });
    const load = loadOf(1);
    addTo(this.#total, load);
    this.#addCommand({ protocol: client.protocol, command, ...(script !== undefined && { script }) }, load);
    this.#clients.add(clientId(client), client, load);
    const keyCounts = new Map<string, number>();
    for (const key of keys) {
      this.#keys.add(key, { key }, loadOf(1 / keys.length));
      for (const prefix of prefixesOf(key, databases))
        keyCounts.set(prefix, (keyCounts.get(prefix) ?? 0) + 1);
    }
    for (const [key, count] of keyCounts) this.#prefixes.add(key, { key }, loadOf(count / keys.length));
  }

  addReport({ total, commands, keys, prefixes, clients }: LoadReport): void {
    addTo(this.#total, total);
    for (const row of commands) this.#addCommand(row, row);
    for (const row of keys) this.#keys.add(row.key, row, row);
    for (const row of prefixes) this.#prefixes.add(row.key, row, row);
    for (const row of clients) this.#clients.add(clientId(row), row, row);
  }

  report(order: LoadOrder, limit: number): LoadReport {
    return {
      total: this.#total,
      commands: this.#commands.highest(order, limit),
      keys: this.#keys.highest(order, limit),
      prefixes: this.#prefixes.highest(order, limit),
      clients: this.#clients.highest(order, limit),
    };
  }

  #addCommand(name: Omit<CommandLoad, keyof Load>, load: Load): void {
    this.#commands.add(`${name.protocol} ${name.command} ${name.script ?? ''}`, name, load);
  }
}
