/** The settings that give the addresses at which Redis clients reach the servers, if those differ from the servers' own. */
import type { ConfigFields } from './fields.ts';
import { PORT_MAX } from './listeners.ts';

export const ANNOUNCEMENT =
  /^(?:(\d{1,5})=)?(?:((?:[\w.-]|\{id\}){1,255})|\[([\da-fA-F:.]+)\])(?::(\d{1,5}))?$/;

/** An entry of the form `[id=]host[:port]`. */
export interface Announcement {
  /** Null for the entry that applies to all other servers. */
  readonly id: number | null;
  readonly host: string;
  readonly port: number | null;
}

/** Parses the entries of the setting `name`. */
export function parseAnnouncements(
  top: ConfigFields,
  name: string,
  texts: readonly string[],
): Announcement[] {
  const entries: Announcement[] = [];
  for (const text of texts) {
    const [, idText, hostName, ipv6, portText] = ANNOUNCEMENT.exec(text) ?? [];
    const [id = null, port = null] = [idText, portText].map((digits) =>
      digits === undefined ? null : Number(digits),
    );
    const host = hostName ?? ipv6;
    if (host === undefined || port === 0 || (port ?? 0) > PORT_MAX) {
      const expected = '[id=]host[:port], such as 0=example.com:16379 or kv-{id}.example.com';
      throw top.fault(name, `expected ${expected}, got ${JSON.stringify(text)}`);
    }
    if (entries.some((entry) => entry.id === id))
      throw top.fault(
        name,
        id === null ? 'only one entry can omit the server id' : `server ${id} has two entries`,
      );
    entries.push({ id, host, port });
  }
  return entries;
}

/** The announced address of a server's port, or null if no entry applies. */
export function announced(
  entries: readonly Announcement[],
  server: number,
  port: number,
): { host: string; port: number; isAnnounced: true } | null {
  const entry = entries.find(({ id }) => id === server) ?? entries.find(({ id }) => id === null);
  if (entry === undefined) return null;
  return { host: entry.host.replaceAll('{id}', String(server)), port: entry.port ?? port, isAnnounced: true };
}
