/** How much a test does in each tier. The runner selects the test files that import these switches. */

/** Whether to run the largest sizes and numbers of random cases, which take too long for a release check. */
export const soak = process.env['KVRAFT_TEST_SOAK'] === '1';

/** Whether to run every test and kind of case, instead of a fixed sample. */
export const full = soak || process.env['KVRAFT_TEST_FULL'] === '1';

export const byTier = <T>(usual: T, inFull: T, inSoak: T): T => (soak ? inSoak : full ? inFull : usual);

/** Only `npm test` without a path sets this. All other runs of a quick test file include all its cases. */
export const quick = process.env['KVRAFT_TEST_QUICK'] === '1';

/** The number of random cases: a quarter of them in the quick tier, and otherwise all. */
export const sample = (count: number): number => (quick ? Math.ceil(count / 4) : count);

/** The options of a test whose data is too large for the quick tier. */
export const largeCase = { skip: quick && 'only in the long tests' };
