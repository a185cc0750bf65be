/** Converts the pattern of a rule, but not its sign, which can contain a percent sign. */
export const withPattern = (rule: string, convert: (pattern: string) => string): string =>
  rule.replace(/^(~|&|%[rw]+~)(.*)$/is, (_rule, sign: string, pattern: string) => sign + convert(pattern));
