import { OrderedWire, template, type LineProtocol } from './ordered-wire.ts';
import { blankValue, KEY_BYTES, keyText, type MakeWire } from './wire.ts';

const CRLF = '\r\n';
const key = keyText(0);

/** kvraft's text protocol. */
const text: LineProtocol = {
  request: ({ work, valueBytes }) =>
    work === 'read'
      ? template('get ', key, '', '', CRLF)
      : template('set ', key, ` 0 ${valueBytes}${CRLF}`, blankValue(valueBytes), CRLF),
  acknowledgement: 'OK',
  valueMark: 'VALUE',
  missing: 'ERR_NOT_FOUND',
  valueTailBytes: CRLF.length,
};

/** The load generator's credentials when kvraft requires authentication. */
export const loadUser = { user: 'load', password: 'a-word-for-the-load' } as const;
const textOfUser: LineProtocol = { ...text, login: `auth ${loadUser.user} ${loadUser.password}${CRLF}` };

/** memcached's classic text protocol. */
const memcached: LineProtocol = {
  request: ({ work, valueBytes }) =>
    work === 'read'
      ? template('get ', key, '', '', CRLF)
      : template('set ', key, ` 0 0 ${valueBytes}${CRLF}`, blankValue(valueBytes), CRLF),
  acknowledgement: 'STORED',
  valueMark: 'VALUE',
  missing: 'END',
  valueTailBytes: `${CRLF}END${CRLF}`.length,
};

const respRequest =
  (afterWrite: string): LineProtocol['request'] =>
  ({ work, valueBytes }) => {
    const head = (count: number, name: string): string =>
      `*${count}${CRLF}$3${CRLF}${name}${CRLF}$${KEY_BYTES}${CRLF}`;
    return work === 'read'
      ? template(head(2, 'GET'), key, '', '', CRLF)
      : template(
          head(3, 'SET'),
          key,
          `${CRLF}$${valueBytes}${CRLF}`,
          blankValue(valueBytes),
          CRLF + afterWrite,
        );
  };

/** The Redis protocol (RESP2). */
const resp: LineProtocol = {
  request: respRequest(''),
  acknowledgement: '+OK',
  valueMark: '$',
  missing: '$-1',
  valueTailBytes: CRLF.length,
};

/** Follows each write with `WAITAOF 1 1 0`, which blocks until the primary and one replica have synced it. */
const respWithWait: LineProtocol = {
  ...resp,
  request: respRequest(['*4', '$7', 'WAITAOF', '$1', '1', '$1', '1', '$1', '0', ''].join(CRLF)),
  confirmations: ['*2\r\n:1\r\n:1\r\n', '*2\r\n:1\r\n:2\r\n'],
};

export const textWire: MakeWire = (shape, handler) => new OrderedWire(text, shape, handler);
export const textWireOfUser: MakeWire = (shape, handler) => new OrderedWire(textOfUser, shape, handler);
export const memcachedWire: MakeWire = (shape, handler) => new OrderedWire(memcached, shape, handler);
export const respWaitWire: MakeWire = (shape, handler) => new OrderedWire(respWithWait, shape, handler);
export const respWire: MakeWire = (shape, handler) => new OrderedWire(resp, shape, handler);
