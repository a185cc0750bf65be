/** The default parameters of all rows. */
export const standard = {
  keys: 100_000,
  valueBytes: 256,
} as const;
