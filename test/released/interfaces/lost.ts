/**
 * Lists the parts of a recorded response that the current one lacks, each with its path. Objects may have
 * gained fields.
 */
export function lost(then: unknown, now: unknown, path: readonly string[] = []): string[] {
  if (typeof then === 'object' && then !== null && typeof now === 'object' && now !== null) {
    const isLonger = Array.isArray(now) && now.length > Object.keys(then).length;
    if (!isLonger)
      return Object.entries(then).flatMap(([name, value]) =>
        lost(value, (now as Record<string, unknown>)[name], [...path, name]),
      );
  }
  if (Object.is(then, now)) return [];
  const text = now === undefined ? 'is missing' : `is now ${JSON.stringify(now)}`;
  return [`${[...path, JSON.stringify(then)].join(': ')} ${text}`];
}
