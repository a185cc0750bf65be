/** Ends a whole request, including a MULTI block or a script, and discards its writes. The message is the error reply. */
export class Aborted extends Error {}

const REFUSALS = {
  redisWorkMsBase: 'the request exceeds the work limit for the data that it uses',
  redisWorkMsMax: 'the request exceeds the work limit',
  redisRequestMemoryBytesMax: 'the request needs more memory than the servers have for it',
  redisScriptBytesMax: 'the script exceeds the memory limit',
  redisChangesBytesMax: 'the keys and changes of the request exceed the memory limit',
  redisReplyBytesMax: 'the reply exceeds the size limit',
} as const;

/** Aborts a request that exceeds a replicated setting. `Work.describe` has the whole reply. */
export class LimitExceeded extends Aborted {
  readonly setting: keyof typeof REFUSALS;

  constructor(setting: keyof typeof REFUSALS) {
    super(REFUSALS[setting]);
    this.setting = setting;
  }
}

/** Aborts a request that exceeds the `ChangeLimit`. */
export class TooManyChanges extends Aborted {
  constructor(bytesMax: number) {
    super(
      `OOM the disks have space to rewrite only ${bytesMax} bytes at a time, so nothing was executed: ` +
        'change fewer elements or keys with each request, delete the whole key, or add disk space',
    );
  }
}
