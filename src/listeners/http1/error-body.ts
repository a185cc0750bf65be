import type { KvraftError } from '../../base/errors.ts';

/** What a client of HTTP is told of an error: `outcome` says whether the request surely was not executed, `index` which operation of several failed. */
export const errorBody = ({ code, message, outcome, index, version }: KvraftError): Buffer => {
  const place = index === undefined ? {} : { index, version };
  return Buffer.from(`${JSON.stringify({ code, message, outcome, ...place })}\n`);
};
