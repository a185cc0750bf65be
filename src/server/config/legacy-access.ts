/** The setting `legacyAccess`, which `kvraft adopt` writes. */
import type { ConfigFields } from './fields.ts';
import type { LegacyAccessInput } from './input.ts';
import { PORT_MAX, portFields, type Protocol } from './listeners.ts';

const ITEMS_MAX = 64;

/** The protocols in which clients log in at a port. A text port also serves the typed client. */
export const loginProtocolsOf = (port: Protocol): readonly string[] =>
  port === 'text' ? ['text', 'rpc'] : [port === 'sentinel' ? 'redis' : port];

function readRedisTls(fields: ConfigFields): NonNullable<LegacyAccessInput['redisTls']> {
  const [cert, key, ca] = ['cert', 'key', 'ca'].map((name) => fields.absolutePath(name));
  if (cert === undefined || key === undefined) throw fields.fault('', 'needs the files cert and key');
  const port = fields.requiredInteger('port', 1, PORT_MAX);
  fields.done();
  return { port, cert, key, ...(ca !== undefined && { ca }) };
}

export function readLegacyAccess(top: ConfigFields, name: string): LegacyAccessInput | undefined {
  const fields = top.object(name);
  if (fields === null) return undefined;
  const known = [...new Set((['text', ...Object.values(portFields)] as const).flatMap(loginProtocolsOf))];
  const protocols = fields.words('protocols', ITEMS_MAX) ?? [];
  const unknown = protocols.find((protocol) => !known.includes(protocol));
  if (unknown !== undefined)
    throw fields.fault('protocols', `expected some of ${known.join(', ')}, got ${JSON.stringify(unknown)}`);
  const addresses = fields.words('addresses', ITEMS_MAX);
  const redisTls = fields.object('redisTls');
  const access = {
    protocols,
    plaintext: fields.flag('plaintext') ?? false,
    ...(addresses !== undefined && { addresses }),
    hostname: fields.flag('hostname') ?? false,
    ...(redisTls !== null && { redisTls: readRedisTls(redisTls) }),
  };
  fields.done();
  return access;
}
