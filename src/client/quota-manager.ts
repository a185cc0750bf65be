import { KvraftError } from '../base/errors.ts';
import type { AccessPage } from '../protocols/rpc/wire/rpc-replies.ts';
import { accessPages, changeAccess } from './access-requests.ts';
import { bytesText, checkOptions, invalid, shownBytes } from './input.ts';
import { optionNames } from './option-names.ts';
import type { Bytes, CallOptions } from './options.ts';
import type { QuotaInfo, QuotaOptions, Quotas } from './quotas.ts';
import type { Sender } from './sender.ts';

const LIMITS = ['keys', 'bytes', 'requests'] as const;

/** Implements `client.quotas`. */
export class QuotaManager implements Quotas {
  readonly #sender: Sender;

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  async list(options: CallOptions = {}): Promise<QuotaInfo[]> {
    checkOptions(options, optionNames.call);
    const quotas: QuotaInfo[] = [];
    for await (const page of accessPages(this.#sender, options)) quotas.push(...page.quotas.map(infoOf));
    return quotas;
  }

  async set(prefix: Bytes, options: QuotaOptions): Promise<void> {
    checkOptions(options, optionNames.quota);
    const limits = LIMITS.flatMap((what) => {
      const limit = options[what];
      if (limit === undefined) return [];
      if (!Number.isSafeInteger(limit) || limit < 0) throw invalid(`${what} must be a non-negative integer`);
      return [[what, limit] as const];
    });
    if (limits.length === 0) throw invalid('a quota must set at least one of keys, bytes and requests');
    const change = { action: 'set-quota', prefix: prefixOf(prefix), ...Object.fromEntries(limits) } as const;
    await changeAccess(this.#sender, change, options, {});
  }

  async remove(prefix: Bytes, options: CallOptions = {}): Promise<void> {
    checkOptions(options, optionNames.call);
    await changeAccess(this.#sender, { action: 'remove-quota', prefix: prefixOf(prefix) }, options, {
      'not-found': new KvraftError('NOT_FOUND', 'no quota is set for this prefix'),
    });
  }
}

const prefixOf = (prefix: Bytes): string => bytesText(prefix, 'a prefix');

const infoOf = ({ prefix, limits, used, isCounted }: AccessPage['quotas'][number]): QuotaInfo => ({
  prefix: shownBytes(prefix),
  keys: { used: used.keys, max: limits.keys ?? null },
  bytes: { used: used.bytes, max: limits.bytes ?? null },
  requests: limits.requests ?? null,
  isCounted,
});
