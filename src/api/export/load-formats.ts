/**
 * Reads the files that `kvraft load` and the console's import accept.
 *
 * The entries of a file are JSON objects: one per line, in an array, one after another, or in the `kvs` of an etcd response. All entries
 * have the same format:
 *
 * - `kvraft`: see `load-line.ts`.
 * - `consul`, from `consul kv export`: `key`, `flags`, and `value` in base64.
 * - `etcd`, from `etcdctl get -w json`: `key` and `value` in base64, with revisions. An empty value is omitted.
 */
import { PartOrder } from './collection-lines.ts';
import { describe } from '../../common/describe.ts';
import { messageOf } from '../../common/errors.ts';
import { JsonStream } from '../../common/input/json-stream.ts';
import { isBase64, operationOf, parseObject, type Fields, type LineOperation } from './load-line.ts';
import { concat, decodeLeniently, decodeLines, lineError, type Line } from '../../common/input/text.ts';

export const loadFormats = ['kvraft', 'consul', 'etcd'] as const;
export type LoadFormat = (typeof loadFormats)[number];

/** A file that can be read repeatedly. */
export interface LoadSource {
  readonly name: string;
  /** Returns the bytes from `offset` on. */
  readonly read: (offset: number) => AsyncIterable<Uint8Array>;
}

export interface Entry {
  readonly line: Line;
  /** Null for a blank line. */
  readonly operation: LineOperation | null;
}

/** The end of an entry. */
export type Position = Pick<Line, 'endOffset' | 'number'>;

export interface CheckedSource {
  readonly format: LoadFormat;
  /** Whether each entry is one line. */
  readonly isLines: boolean;
  /** True if loading the file twice would change some values twice. */
  readonly hasAppends: boolean;
  /** Warnings about a valid file. */
  readonly warnings: readonly string[];
  /** Reads the entries of the file, or those after a position. */
  entries(after?: Position): AsyncGenerator<Entry, undefined>;
}

/** The layout is recognized within this many bytes. */
const HEAD_BYTES = 4_096;
const START: Position = { endOffset: 0, number: 0 };

const CONSUL_FIELDS = new Set(['key', 'flags', 'value', 'namespace', 'partition']);
const ETCD_FIELDS = new Set(['key', 'value', 'create_revision', 'mod_revision', 'version', 'lease']);
const RESPONSE_FIELDS = ['header', 'kvs', 'more', 'count'];

const chooseFormat = (formats: string): string => `specify the format (--format) as ${formats}`;

/**
 * Validates a whole file, so that nothing is loaded from one with an invalid entry. Without a `format`, detects it. Throws
 * `INVALID_ARGUMENT` with the file name and the line number, also if the format is ambiguous.
 */
export async function checkSource(source: LoadSource, given?: LoadFormat, base = ''): Promise<CheckedSource> {
  const { name } = source;
  const head = await headOf(source);
  if (isRdb(head))
    throw lineError(name, 1, 'this is an RDB file of Redis or Valkey; use kvraft load --format rdb');
  const file = new EntryFile(source, head);
  const format = given ?? (await detectFormat(file));
  const convert = { kvraft: (fields: Fields) => fields, consul: consulConverter(), etcd: fromEtcd }[format];
  const entryOf = (line: Line, inspect?: (fields: Fields) => void): Entry => {
    const fields = file.fieldsOf(line);
    if (fields === null) return { line, operation: null };
    inspect?.(fields);
    return { line, operation: located(name, line, () => operationOf(convert(fields), base)) };
  };

  const order = new PartOrder(name);
  let leased = 0;
  let isEmpty = true;
  let hasAppends = false;
  const countLease = ({ lease = 0 }: Fields): void => void (leased += Number(lease) === 0 ? 0 : 1);
  for await (const line of file.texts()) {
    const { operation } = entryOf(line, countLease);
    isEmpty &&= operation === null;
    hasAppends ||= operation?.op === 'append';
    order.next(operation?.op === 'collection' ? operation : null, line.number);
  }
  order.end();

  const warnings = isEmpty ? [`${name} has no entries`] : [];
  if (file.isTruncated)
    warnings.push(`${name} has only the first keys of its range, because etcd was given a limit`);
  if (leased > 0)
    warnings.push(
      `${name} has no leases, so the keys that had one (${leased}) will not expire; kvraft import etcd copies leases`,
    );
  return {
    format,
    isLines: file.layout === 'lines',
    hasAppends,
    warnings,
    async *entries(after) {
      for await (const line of file.texts(after)) yield entryOf(line);
      return undefined;
    },
  };
}

/** Whether the first bytes of a file begin the signature of Redis or Valkey. */
export const isRdb = (head: Uint8Array): boolean => /^(?:REDI|VALK)/.test(String.fromCharCode(...head));

async function headOf({ read }: LoadSource): Promise<Uint8Array> {
  let head: Uint8Array = new Uint8Array(0);
  for await (const chunk of read(0)) {
    head = concat([head, chunk]);
    if (head.length >= HEAD_BYTES) break;
  }
  return head.subarray(0, HEAD_BYTES);
}

function located<T>(name: string, { number }: Line, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw lineError(name, number, messageOf(error));
  }
}

/** Finds the entries in a file, whatever their format. */
class EntryFile {
  readonly name: string;
  readonly layout: 'lines' | 'arrays' | 'objects' | 'responses';
  /** True once `texts` has read an etcd response that omits keys. */
  isTruncated = false;
  readonly #read: LoadSource['read'];
  readonly #head: Uint8Array;

  constructor({ name, read }: LoadSource, head: Uint8Array) {
    this.name = name;
    this.#read = read;
    this.#head = head;
    const start = decodeLeniently(name, head).trimStart();
    const [, firstField = ''] = /^\{\s*"(\w+)"/.exec(start) ?? [];
    if (start.startsWith('kvraft backup '))
      throw lineError(name, 1, 'the file is a backup: use kvraft restore');
    if (start.startsWith('[')) this.layout = 'arrays';
    else if (RESPONSE_FIELDS.includes(firstField)) this.layout = 'responses';
    // An indented object, or lines that end with only a carriage return.
    else this.layout = /^\{(?:\s*\n|[^\n]*\r\{)/.test(start) ? 'objects' : 'lines';
  }

  /** Returns null for a blank line. */
  fieldsOf(line: Line): Fields | null {
    return this.layout === 'lines' && line.text.trim() === ''
      ? null
      : located(this.name, line, () => parseObject(line.text));
  }

  async *texts({ endOffset, number }: Position = START): AsyncGenerator<Line, undefined> {
    const { name } = this;
    if (this.layout === 'lines') {
      const chunks = this.#read(endOffset);
      return yield* decodeLines({ name, head: this.#head, chunks, offset: endOffset, number: number + 1 });
    }
    const json = new JsonStream(name, this.#head, this.#read);
    try {
      while ((await json.peek()) !== '')
        for await (const line of this.#nextTexts(json)) if (line.endOffset > endOffset) yield line;
    } finally {
      await json.close();
    }
    return undefined;
  }

  /** Yields the entries of one top-level value. */
  async *#nextTexts(json: JsonStream): AsyncGenerator<Line> {
    if (this.layout === 'objects') return yield await json.value();
    if (this.layout === 'arrays') return yield* elements(json);
    for await (const _ of json.items(['{', '}'])) {
      const { text, number } = await json.value();
      if (!RESPONSE_FIELDS.some((field) => text === `"${field}"`))
        throw lineError(this.name, number, `unknown field ${text.slice(0, 40)} in an etcd response`);
      await json.expect(':');
      if (text === '"kvs"') yield* elements(json);
      else if ((await json.value()).text === 'true' && text === '"more"') this.isTruncated = true;
    }
  }
}

async function* elements(json: JsonStream): AsyncGenerator<Line> {
  for await (const _ of json.items(['[', ']'])) yield await json.value();
}

/**
 * An entry from Consul is also a valid entry of kvraft, with another meaning. A file counts as a Consul export only if it has exactly the
 * form that Consul writes. A file that merely resembles one is refused.
 */
async function detectFormat(file: EntryFile): Promise<LoadFormat> {
  let isExport = file.layout === 'arrays';
  let doubtful: Line | null = null;
  for await (const line of file.texts()) {
    const fields = file.fieldsOf(line);
    if (fields === null) continue;
    if (file.layout === 'responses' || 'mod_revision' in fields) return detectEtcd(file);
    const names = Object.keys(fields);
    const { value } = fields;
    const hasConsulFields = 'flags' in fields && names.every((each) => CONSUL_FIELDS.has(each));
    const isEncoded =
      hasConsulFields && typeof value === 'string' && value.length % 4 === 0 && isBase64(value);
    // Earlier releases load JSON Lines as text. That changes only if every line could come from Consul, which writes the flags first.
    if (file.layout === 'lines' && !(isEncoded && names.indexOf('flags') < names.indexOf('value')))
      return 'kvraft';
    isExport &&= isEncoded && names.slice(0, 3).join() === 'key,flags,value';
    if (isEncoded && value !== '') doubtful ??= line;
  }
  if (file.layout === 'responses') return 'etcd';
  if (doubtful === null) return 'kvraft';
  if (isExport) return 'consul';
  const reason = 'the value may be text, or base64 as in a Consul export';
  throw lineError(file.name, doubtful.number, `${reason}; ${chooseFormat('kvraft or consul')}`);
}

/** A dump that was made with `--keys-only` would overwrite every value with an empty one. */
async function detectEtcd(file: EntryFile): Promise<'etcd'> {
  let first: Line | null = null;
  for await (const line of file.texts()) {
    if (file.fieldsOf(line)?.['value'] !== undefined) return 'etcd';
    first ??= line;
  }
  if (first === null) return 'etcd';
  const reason = 'no key has a value, as in the output of etcdctl get --keys-only';
  throw lineError(file.name, first.number, `${reason}; to load empty values, ${chooseFormat('etcd')}`);
}

function consulConverter(): (fields: Fields) => Fields {
  let firstScope: string | null = null;
  return (fields) => {
    checkFields(fields, CONSUL_FIELDS, 'Consul');
    const { key, flags = 0, namespace = '', partition = '' } = fields;
    const scope = JSON.stringify([namespace, partition]);
    if (scope !== (firstScope ??= scope))
      throw new Error('the export has several namespaces or partitions, whose keys would be merged');
    if (typeof flags === 'number' && flags >= 2 ** 32)
      throw new Error(
        `the flags of ${describe(key)} need more than 32 bits; set them to 0, or remove the entry`,
      );
    return { key, valueBase64: base64Field(fields, 'value'), ...(flags !== 0 && { flags }) };
  };
}

function fromEtcd(fields: Fields): Fields {
  checkFields(fields, ETCD_FIELDS, 'etcd');
  return { keyBase64: base64Field(fields, 'key'), valueBase64: base64Field(fields, 'value') };
}

function checkFields(fields: Fields, known: ReadonlySet<string>, program: string): void {
  const unknown = Object.keys(fields).find((name) => !known.has(name));
  if (unknown !== undefined)
    throw new Error(`unknown field ${describe(unknown)} in an entry from ${program}`);
  if (typeof fields['key'] !== 'string')
    throw new Error(`"key" must be a string, got ${describe(fields['key'])}`);
}

function base64Field(fields: Fields, name: string): string {
  const text = fields[name] ?? '';
  if (typeof text === 'string' && isBase64(text)) return text;
  throw new Error(`"${name}" must be base64, got ${describe(text)}`);
}
