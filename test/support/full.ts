/** Whether to run every case of the slow tests, instead of a fixed sample. */
export const full = process.env['KVRAFT_TEST_FULL'] === '1';

/** Whether to run the largest sizes and numbers of random cases, which take too long for a release check. Implies `full`. */
export const soak = process.env['KVRAFT_TEST_SOAK'] === '1';
