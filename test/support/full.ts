/** How much a test does in each tier. The runner selects the test files that import these switches. */

/** Whether to run the largest sizes and numbers of random cases, which take too long for a release check. */
export const soak = process.env['KVRAFT_TEST_SOAK'] === '1';

/** Whether to run every test and kind of case, instead of a fixed sample. */
export const full = soak || process.env['KVRAFT_TEST_FULL'] === '1';

export const byTier = <T>(usual: T, inFull: T, inSoak: T): T => (soak ? inSoak : full ? inFull : usual);
