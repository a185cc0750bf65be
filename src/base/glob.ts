/**
 * Matches text against a Redis glob pattern, with `*`, `?`, `[a-z]`, `[^abc]` and `\`. Only the last `*` is ever retried, so the
 * number of steps is at most the product of the lengths. `onRetry` receives the steps that each retry wastes.
 */
export function matchesGlob(pattern: string, text: string, onRetry?: (steps: number) => void): boolean {
  let at = 0;
  let index = 0;
  let starAt = -1;
  let starIndex = 0;
  while (index < text.length) {
    if (pattern[at] === '*') {
      starAt = ++at;
      starIndex = index;
      if (at === pattern.length) return true;
      continue;
    }
    const next = at < pattern.length ? step(pattern, at, text.charCodeAt(index)) : 0;
    if (next > 0) {
      at = next;
      index++;
    } else {
      if (starAt < 0) return false;
      onRetry?.(Math.max(at, -next) - starAt + 1);
      at = starAt;
      index = ++starIndex;
    }
  }
  while (pattern[at] === '*') at++;
  return at === pattern.length;
}

/** Returns the position after the pattern's element at `at`, negated if the element does not match the character. */
function step(pattern: string, start: number, code: number): number {
  let at = start;
  if (pattern[at] === '?') return at + 1;
  if (pattern[at] !== '[') {
    if (pattern[at] === '\\' && at + 1 < pattern.length) at++;
    return pattern.charCodeAt(at) === code ? at + 1 : -(at + 1);
  }
  const isNegated = pattern[++at] === '^';
  let isFound = false;
  for (at += Number(isNegated); at < pattern.length && pattern[at] !== ']'; at++) {
    const isEscaped = pattern[at] === '\\' && at + 1 < pattern.length;
    const first = pattern.charCodeAt(isEscaped ? ++at : at);
    const isRange = !isEscaped && pattern[at + 1] === '-' && at + 2 < pattern.length;
    const last = isRange ? pattern.charCodeAt((at += 2)) : first;
    isFound ||= code >= Math.min(first, last) && code <= Math.max(first, last);
  }
  const next = Math.min(at + 1, pattern.length);
  return isFound === isNegated ? -next : next;
}

/** The text with which every match of the pattern starts. */
export const literalPrefix = (pattern: string): string => /^[^*?[\\]*/.exec(pattern)?.[0] ?? '';
