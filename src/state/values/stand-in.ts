declare const standIn: unique symbol;

/**
 * What `ValueStorage.getHead` returns for a value in a file: the value's length and head (`reference.ts`), followed by zeros.
 * Its memory is reused by the next call. The type is opaque, so that it cannot be passed where a whole value is expected.
 */
export interface StandIn {
  readonly [standIn]: true;
}

export const asStandIn = (padded: Uint8Array): StandIn => padded as unknown as StandIn;

/** Returns bytes of which only the length and the head are certain to be those of the value. */
export const headOf = (value: Uint8Array | StandIn | undefined): Uint8Array | undefined =>
  value as Uint8Array | undefined;
