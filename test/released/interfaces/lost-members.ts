/**
 * Has the compiler list the members that a type has lost. Assignability does not show this: a type without
 * one of its members still accepts the old values, and an optional member is never missed.
 */

/**
 * The declaration of `Lost<Then, Now>`, on one line: the paths of the members that only `Then` has. It follows
 * members, parameters and results for four steps, which reaches the types that have no exported name.
 */
export const LOST_MEMBERS = [
  'type Opaque = string | number | bigint | boolean | symbol | null | undefined | void | Uint8Array | AbortSignal;',
  'type Objects<T> = unknown extends T ? never : T extends Opaque ? never : T extends Promise<infer U> ? Objects<U> : T;',
  'type Items<T> = T extends readonly (infer U)[] ? Objects<U> : T;',
  'type Keys<T> = T extends unknown ? keyof T : never;',
  'type Member<T, K> = T extends unknown ? (K extends keyof T ? T[K] : never) : never;',
  'type Inputs<T> = T extends ((...a: infer A) => unknown) | (new (...a: infer A) => unknown) ? A[number] : never;',
  'type Output<T> = T extends ((...a: never) => infer R) | (new (...a: never) => infer R) ? R : never;',
  "type Name<K> = K extends string | number ? `.${K}` : '[symbol]';",
  'type Lost<Then, Now, Steps = [0, 0, 0, 0]> = unknown extends Now ? never : Steps extends [0, ...infer Rest]',
  '  ? LostIn<Items<Objects<Then>>, Items<Objects<Now>>, Rest> : never;',
  'type LostKeys<K, Then, Now, Steps> = K extends Keys<Now>',
  '  ? `${Name<K>}${Lost<Member<Then, K>, Member<Now, K>, Steps>}` : Name<K>;',
  'type LostIn<Then, Now, Steps> = [Then] extends [never] ? never : LostKeys<Keys<Then>, Then, Now, Steps>',
  '  | `(${Lost<Inputs<Then>, Inputs<Now>, Steps>})` | `()${Lost<Output<Then>, Output<Now>, Steps>}`;',
].join(' ');

/** A statement that compiles if `today` has every member of `released`. Its error names a lost member. */
export const keepsMembers = (today: string, released: string): string =>
  `(null! as Lost<${released}, ${today}>) satisfies 'a member that still exists';`;
