/** Detects and formats the content type of a value. */
import { orNull } from '../../../base/or-null.ts';

/** The magic numbers of image formats, where null matches any byte. SVG is excluded because it can contain scripts. */
const pictures: readonly (readonly [type: string, start: readonly (number | null)[]])[] = [
  ['image/png', [0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a]],
  ['image/jpeg', [0xff, 0xd8, 0xff]],
  ['image/gif', [0x47, 0x49, 0x46, 0x38, null, 0x61]],
  ['image/webp', [0x52, 0x49, 0x46, 0x46, null, null, null, null, 0x57, 0x45, 0x42, 0x50]],
  ['image/avif', [null, null, null, null, 0x66, 0x74, 0x79, 0x70, 0x61, 0x76, 0x69, 0x66]],
];

export const pictureType = (bytes: Uint8Array): string | null =>
  pictures.find(([, start]) => start.every((byte, at) => byte === null || byte === bytes[at]))?.[0] ?? null;

/** Decodes UTF-8 text, or returns null for binary data. A truncated value may end in a partial character. */
export function textOf(bytes: Uint8Array, isWhole: boolean): string | null {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes, {
      stream: !isWhole,
    });
    // Treat control characters other than whitespace and escape as a sign of binary data.
    // oxlint-disable-next-line no-control-regex -- matching control characters is the purpose
    return /[\u0000-\u0008\u000e-\u001a\u001c-\u001f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

export const isJson = (text: string): boolean =>
  /^\s*[[{"]/.test(text) && orNull((): unknown => JSON.parse(text)) !== null;

export interface JsonToken {
  readonly text: string;
  readonly kind: 'name' | 'text' | 'number' | 'word' | 'sign';
}

const kindOf = (text: string): JsonToken['kind'] => {
  if (text.startsWith('"')) return 'text';
  if (/^[-\d]/.test(text)) return 'number';
  return /^\w/.test(text) ? 'word' : 'sign';
};

/** Pretty-prints JSON as tokens. Numbers keep their spelling, because parsing them could lose precision. */
export function layOut(json: string): JsonToken[] {
  const tokens: JsonToken[] = [];
  let depth = 0;
  const parts = json.match(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
  const push = (text: string, kind = kindOf(text)): number => tokens.push({ text, kind });
  const newLine = (): number => push(`\n${'  '.repeat(depth)}`, 'sign');
  for (const [at, part] of parts.entries()) {
    const before = parts[at - 1] ?? '';
    if (part === '}' || part === ']') {
      depth--;
      if (before !== '{' && before !== '[') newLine();
    } else if (before === '{' || before === '[') {
      newLine();
    }
    if (part === ':') push(': ');
    else push(part, kindOf(part) === 'text' && parts[at + 1] === ':' ? 'name' : kindOf(part));
    if (part === '{' || part === '[') depth++;
    else if (part === ',') newLine();
  }
  return tokens;
}

/** Formats a hex dump with offset, byte and character columns. */
export function hexLines(bytes: Uint8Array, perLineMax: number): string {
  const perLine = Math.max(1, Math.min(perLineMax, bytes.length));
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += perLine) {
    const part = [...bytes.subarray(at, at + perLine)];
    const digits = part.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const characters = part.map((byte) => (byte > 0x1f && byte < 0x7f ? String.fromCharCode(byte) : '·'));
    const offset = at.toString(16).padStart(6, '0');
    lines.push(`${offset}  ${digits.padEnd(perLine * 3)} ${characters.join('')}`);
  }
  return lines.join('\n');
}
