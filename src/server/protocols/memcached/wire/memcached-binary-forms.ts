import type { BinaryRequest } from './memcached-binary-requests.ts';

/** The expected body of a request. */
export interface BinaryForm {
  readonly kind: Exclude<BinaryRequest['kind'], 'refused'>;
  /** The allowed lengths of the extras. */
  readonly extras: readonly number[];
  readonly key: 'none' | 'needed' | 'optional';
  readonly hasValue: boolean;
  /** True if the usual outcome gets no reply. */
  readonly quiet: boolean;
  /** True if the reply includes the key. */
  readonly withKey: boolean;
}

const plain = { extras: [0], key: 'none', hasValue: false, withKey: false } as const;
const ofKey = { ...plain, key: 'needed' } as const;
const ofValue = { ...ofKey, hasValue: true } as const;

/** The commands by opcode. A second opcode is the quiet variant. */
const commands: readonly (readonly [opcodes: readonly number[], form: Omit<BinaryForm, 'quiet'>])[] = [
  [[0x00, 0x09], { ...ofKey, kind: 'get' }],
  [[0x0c, 0x0d], { ...ofKey, kind: 'get', withKey: true }],
  [[0x01, 0x11], { ...ofValue, kind: 'set', extras: [8] }],
  [[0x02, 0x12], { ...ofValue, kind: 'add', extras: [8] }],
  [[0x03, 0x13], { ...ofValue, kind: 'replace', extras: [8] }],
  [[0x0e, 0x19], { ...ofValue, kind: 'append' }],
  [[0x0f, 0x1a], { ...ofValue, kind: 'prepend' }],
  [[0x04, 0x14], { ...ofKey, kind: 'delete' }],
  [[0x05, 0x15], { ...ofKey, kind: 'incr', extras: [20] }],
  [[0x06, 0x16], { ...ofKey, kind: 'decr', extras: [20] }],
  [[0x1c], { ...ofKey, kind: 'touch', extras: [4] }],
  [[0x1d, 0x1e], { ...ofKey, kind: 'gat', extras: [4] }],
  [[0x23, 0x24], { ...ofKey, kind: 'gat', extras: [4], withKey: true }],
  [[0x08, 0x18], { ...plain, kind: 'flush_all', extras: [0, 4] }],
  [[0x10], { ...plain, kind: 'stat', key: 'optional' }],
  [[0x0b], { ...plain, kind: 'version' }],
  [[0x0a], { ...plain, kind: 'noop' }],
  [[0x07, 0x17], { ...plain, kind: 'quit' }],
  [[0x20], { ...plain, kind: 'sasl-list' }],
  [[0x21], { ...ofValue, kind: 'sasl-auth' }],
  [[0x22], { ...ofValue, kind: 'sasl-step' }],
];

export const binaryForms: ReadonlyMap<number, BinaryForm> = new Map(
  commands.flatMap(([opcodes, form]) =>
    opcodes.map((opcode, variant) => [opcode, { ...form, quiet: variant === 1 }] as const),
  ),
);
