/** The JSON of `/v1/limits`, which the server writes and the console reads. */
export interface SizeLimits {
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  readonly redisValueBytesMax: number;
}
