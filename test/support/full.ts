/** Whether to run every case of the slow tests, instead of a fixed sample. */
export const full = process.env['KVRAFT_TEST_FULL'] === '1';
