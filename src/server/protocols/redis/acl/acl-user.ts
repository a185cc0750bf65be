/** A user as Redis has it. */
export interface AclUser {
  readonly isOn: boolean;
  /** The rule `nopass`. */
  readonly acceptsAnyPassword: boolean;
  /** Their SHA-256 digests, or what `RuleOptions.idOf` has turned those into. */
  readonly passwords: readonly string[];
  /** The rules for keys, channels and commands, in their stored form and in the order of ACL LIST. */
  readonly rules: readonly string[];
}
