import { KvraftError } from '../../common/errors.ts';
import { splitList } from '../../common/input/words.ts';

const ETCD_PORT = 2379;

/** Parses a list such as `host:2379,https://host` into URLs with a port. */
export function endpointsOf(text: string, hasTls: boolean): string[] {
  const endpoints = splitList(text);
  if (endpoints.length === 0)
    throw new KvraftError('INVALID_ARGUMENT', 'specify at least one endpoint, such as host:2379');
  return endpoints.map((each) => {
    const url = (/^https?:\/\//.test(each) ? each : `${hasTls ? 'https' : 'http'}://${each}`).replace(
      /\/$/,
      '',
    );
    if (!URL.canParse(url))
      throw new KvraftError(
        'INVALID_ARGUMENT',
        `invalid endpoint ${each}: expected an address such as host:2379`,
      );
    return /:\d+$/.test(url) ? url : `${url}:${ETCD_PORT}`;
  });
}
