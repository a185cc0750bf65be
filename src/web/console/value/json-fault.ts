/** Locates the first syntax error in JSON. The messages of `JSON.parse` vary by browser, and often have no position. */

export interface JsonFault {
  readonly offset: number;
  /** Both count from 1. */
  readonly line: number;
  readonly column: number;
  readonly reason: string;
}

const SPACE = /[ \t\r\n]*/y;
const LITERAL = /(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)(?![\w.])/y;
// oxlint-disable-next-line no-control-regex -- JSON forbids control characters in strings
const STRING_PART = /[^"\\\u0000-\u001f]+|\\["\\/bfnrt]|\\u[\da-fA-F]{4}/y;

class Scanner {
  readonly #text: string;
  at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Returns the reason for the first error, at which `at` then points, or null if there is none. */
  scan(): string | null {
    const closers: string[] = [];
    for (;;) {
      const fault = closers.at(-1) === '}' ? this.#name() : null;
      if (fault !== null) return fault;
      const closer = this.#take('{') ? '}' : this.#take('[') ? ']' : null;
      if (closer === null) {
        const reason = this.#take('"') ? this.#string() : this.#match(LITERAL) ? null : 'expected a value';
        if (reason !== null) return reason;
      } else if (!this.#take(closer)) {
        closers.push(closer);
        continue;
      }
      while (closers.length > 0 && this.#take(closers.at(-1) as string)) closers.pop();
      if (closers.length === 0) break;
      if (!this.#take(',')) return `expected a comma or ${closers.at(-1)}`;
    }
    this.#match(SPACE);
    return this.at === this.#text.length ? null : 'unexpected text after the value';
  }

  #name(): string | null {
    if (!this.#take('"')) return 'expected a property name in double quotes';
    return this.#string() ?? (this.#take(':') ? null : 'expected a colon');
  }

  #string(): string | null {
    while (this.#match(STRING_PART));
    const next = this.#text[this.at];
    if (next === '\\') return 'invalid escape sequence';
    if (next === undefined || next === '\n') return 'the string has no closing quote';
    if (next !== '"') return 'a control character must be escaped';
    this.at++;
    return null;
  }

  #take(sign: string): boolean {
    this.#match(SPACE);
    if (this.#text[this.at] !== sign) return false;
    this.at++;
    return true;
  }

  #match(pattern: RegExp): boolean {
    pattern.lastIndex = this.at;
    if (!pattern.test(this.#text)) return false;
    this.at = pattern.lastIndex;
    return true;
  }
}

/** Returns null for valid JSON. Lines must end in LF. */
export function jsonFaultOf(text: string): JsonFault | null {
  const scanner = new Scanner(text);
  const reason = scanner.scan();
  if (reason === null) return null;
  const lines = text.slice(0, scanner.at).split('\n');
  return {
    offset: scanner.at,
    line: lines.length,
    column: Array.from(lines.at(-1) ?? '').length + 1,
    reason,
  };
}
