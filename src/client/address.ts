import { invalid } from '../common/errors.ts';

/** The host and port on which a server accepts clients. */
export interface ServerAddress {
  readonly host: string;
  readonly port: number;
}

export const addressText = ({ host, port }: ServerAddress): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;

/** Parses `host:port`, `[v6]:port`, a URL such as `redis://host:port/`, or a `ServerAddress`. Throws `INVALID_ARGUMENT`. */
export function parseAddress(given: unknown): ServerAddress {
  const [host, port] = typeof given === 'string' ? splitText(given) : splitObject(given);
  if (host === '' || !Number.isInteger(port) || port < 1 || port > 65_535) {
    // The text would show the password.
    if (typeof given === 'string' && given.includes('@'))
      throw invalid(
        'a server address cannot contain a user or password: use the options for those, or KVRAFT_USER and KVRAFT_PASSWORD',
      );
    if (typeof given === 'string' && /^rediss?:.*\/\d+$/.test(given))
      throw invalid('a server address cannot select a database: remove it, and use --db where it applies');
    const text = typeof given === 'string' ? JSON.stringify(given) : String(given);
    const message = `invalid server address ${text}: expected host:port, such as localhost:8000`;
    throw invalid(message);
  }
  return { host, port };
}

function splitText(text: string): [string, number] {
  const [, bracketed, plain, digits] =
    /^(?:(?:https?|rediss?):\/\/)?(?:\[([^\]]+)\]|([^:/\s]+)):(\d{1,5})\/?$/.exec(text.trim()) ?? [];
  return [bracketed ?? plain ?? '', Number(digits)];
}

function splitObject(given: unknown): [string, number] {
  if (typeof given !== 'object' || given === null) return ['', 0];
  const { host, port } = given as Partial<ServerAddress>;
  return [typeof host === 'string' ? host : '', typeof port === 'number' ? port : 0];
}
