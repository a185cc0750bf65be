import type { KvraftError } from '../../../common/errors.ts';

/**
 * The JSON body of an HTTP error. `outcome` says whether the request may have been applied, and `index`
 * identifies the failed operation of a batch.
 */
export const errorBody = ({ code, message, outcome, index, version }: KvraftError): Buffer => {
  const details = index === undefined ? {} : { index, version };
  return Buffer.from(`${JSON.stringify({ code, message, outcome, ...details })}\n`);
};
