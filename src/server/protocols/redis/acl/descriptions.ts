/** Describes users in the words of ACL LIST and ACL GETUSER. */
import { isCommandRule } from '../../../../api/access-change.ts';
import { encodeUtf8 } from '../../../../base/byte-strings.ts';
import type { AclUser } from './acl-user.ts';

export function partsOf({
  isOn,
  acceptsAnyPassword,
  rules,
}: AclUser): Record<'flags' | 'keys' | 'channels' | 'commands', string[]> {
  return {
    flags: [isOn ? 'on' : 'off', ...(acceptsAnyPassword ? ['nopass'] : []), 'sanitize-payload'],
    keys: rules.filter((rule) => /^[~%]/.test(rule)),
    channels: rules.filter((rule) => rule.startsWith('&')),
    commands: rules.filter(isCommandRule),
  };
}

/** The user's line in an ACL file, as a byte string. Its passwords must be digests. */
export function lineOf(name: string, user: AclUser): string {
  const { flags, keys, channels, commands } = partsOf(user);
  const passwords = user.passwords.map((digest) => `#${digest}`);
  const reset = channels.includes('&*') ? [] : ['resetchannels'];
  return ['user', encodeUtf8(name), ...flags, ...passwords, ...keys, ...reset, ...channels, ...commands].join(
    ' ',
  );
}
