import { assert } from '../../../../base/assert.ts';
import { limits } from '../../../../common/limits.ts';

/** A key as bytes, one per character ("latin1"). */
export type TextKey = string;

export interface TextReadRequest {
  readonly kind: 'get' | 'getm';
  readonly key: TextKey;
}

export interface TextSetRequest {
  readonly kind: 'set';
  readonly key: TextKey;
  /** Seconds from now until the key expires, or 0 for never. */
  readonly exptimeS: number;
  readonly value: Uint8Array;
  readonly noreply: boolean;
}

export interface TextCasRequest extends Omit<TextSetRequest, 'kind'> {
  readonly kind: 'cas';
  /** The version that the key must have. Any number up to 2^53 − 1 is valid, even one that no key ever has. */
  readonly version: number;
}

export interface TextDeleteRequest {
  readonly kind: 'delete';
  readonly key: TextKey;
  readonly noreply: boolean;
}

/** Authenticates the connection. */
export interface TextAuthRequest {
  readonly kind: 'auth';
  readonly user: string;
  readonly password: string;
}

export type TextWriteRequest = TextSetRequest | TextCasRequest | TextDeleteRequest;

/** Invalid input. It is queued with the requests, so that its error is sent in order. */
export interface TextErrorRequest {
  readonly kind: 'error';
  /** If true, no error is sent. */
  readonly noreply: boolean;
  /** True if the start of the next request is unknown. Parsing stops, and the connection closes after this error. */
  readonly close: boolean;
}

export type TextRequest = TextReadRequest | TextWriteRequest | TextAuthRequest | TextErrorRequest;

/** The size limits of a request. */
export interface TextRequestLimits {
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** The maximum line length, excluding the LF. */
  readonly lineBytesMax: number;
  /** The maximum bytes discarded for one rejected value or overlong line. Beyond that, the connection closes. */
  readonly skippedBytesMax: number;
}

/** About 31,700 years. In milliseconds, added to any log time, it is still a safe integer. */
export const exptimeSMax = 999_999_999_999;

export const textRequestLimits: TextRequestLimits = {
  keyBytesMax: limits.keyBytesMax,
  valueBytesMax: limits.valueBytesMax,
  lineBytesMax: 2_048,
  skippedBytesMax: 64 * 1_024 * 1_024,
};

/** The maximum length of a line apart from its key: the command, numbers, `noreply` and some blanks. */
const lineOverheadBytes = 128;

assert(
  limits.keyBytesConfigurableMax + lineOverheadBytes <= textRequestLimits.lineBytesMax,
  'a line holds the longest key',
);
assert(
  limits.valueBytesCeiling <= textRequestLimits.skippedBytesMax,
  'a value just above the limit can be skipped',
);
