/**
 * The work budget of Redis requests. A unit is about 10 ns of processor time.
 *
 * A request starts with a base budget, and earns more for its own size and for each stored key and page that it uses for the first time.
 * Work on large data therefore fits, while a loop that repeats itself or only creates data does not. Every request is charged as if no
 * cache existed. Costs and credits are replicated behavior, because they decide which requests fail: changing one needs a new release.
 */
import { DEFAULT_SETTINGS, type SettingValues } from '../../api/settings.ts';
import { longWork } from '../../common/long-work.ts';
import { LimitExceeded, type Aborted } from './aborted.ts';
import { CONVERTED_COPIES, MEMORY, RequestMemory, WRITTEN_COPIES } from './request-memory.ts';
import { WorkingSet } from './working-set.ts';

export const UNITS_PER_MS = 100_000;

export const COST = {
  command: 100,
  key: 100,
  changedKey: 400,
  page: 400,
  lookup: 40,
  slot: 4,
  element: 15,
  hash: 500,
  error: 1_000,
} as const;

/** The memory of an item besides its bytes, for `Work.hold`. */
export const OVERHEAD_BYTES = { key: 256, element: 16 } as const;

/** What an element takes in a page besides its text. */
const ELEMENT_HEAD_BYTES = 2;

/** Sorting into a sorted set writes each element four times: to both of its trees, and to a temporary list for each. */
const SPILLED_COPIES_MAX = 4;

/** What a request earns. Each is enough for a script that runs a few commands on the item. */
const CREDIT = { command: 5_000, argument: 1_000, key: 4_000, element: 1_000, byte: 4 } as const;

/** The cost of copying or hashing this many bytes. */
export const costOfBytes = (bytes: number): number => Math.floor(bytes / 4);

/** The cost of comparing this many bytes. */
export const costOfComparing = (bytes: number): number => bytes >>> 5;

/** The cost of sorting this many elements of this total size. It must not depend on the comparisons that V8 happens to make. */
export const costOfSorting = (count: number, bytes = 0): number =>
  5 * COST.element * count + Math.floor(bytes / 64) * (32 - Math.clz32(count));

const PULSE_UNITS = 20_000;
const PULSE_CALLS = 4_096;

/** This many removals of a request are free if they cost more than this. Without a limit, a loop of LREM could search forever. */
const FREE_REMOVALS_MAX = 8;
const FREE_REMOVAL_UNITS_MIN = UNITS_PER_MS;

/** What a request can spend, outside its budget, on matching its messages against the patterns of subscribers. */
const MATCHING_UNITS_MAX = 500 * UNITS_PER_MS;

/** Once the requests of a log entry have done this much work, the rest are deferred to another entry. */
const ENTRY_WORK_MAX = 10_000_000;

/** Counts the work of one request at a time, and of the log entry that contains it. */
export class Work {
  /** The limits of the current request. */
  settings = DEFAULT_SETTINGS;
  used = 0;
  /** The part of `used` that a cache has saved this server. It must not affect any result. */
  saved = 0;
  /** The bytes that `collect` has counted. */
  collected = 0;
  readonly memory = new RequestMemory();
  readonly workingSet = new WorkingSet();
  readonly scripts = new ChargedScripts();
  /** Lets the server send a heartbeat that is due. `charge` calls it regularly; long work that is not charged must do so itself. */
  readonly pulse: () => void;
  #entryUsed = 0;
  #earned = 0;
  /** The work that does not count towards the budget: free removals and matching. */
  #freeUnits = 0;
  #matchingUnits = 0;
  #freeRemovals = 0;
  #isRemoving = false;
  #heldBytes = 0;
  /** The size of the elements that the request has added to collections, and of the stored pages that it has used. */
  #addedBytes = 0;
  #pageBytes = 0;
  #addedCount = 0;
  #checkAt = PULSE_UNITS;
  #entryIndex = 0;
  #entryRequests = 0;
  /** The digests of the scripts that the entry has run. */
  readonly #entryScripts = new Set<string>();

  constructor(pulse: () => void) {
    this.pulse = pulse;
  }

  /** Starts counting for the log entry with this index. */
  beginEntry(index: number): void {
    this.#entryIndex = index;
    this.#entryUsed = this.#entryRequests = 0;
    if (this.#entryScripts.size > 0) this.#entryScripts.clear();
  }

  get isEntryFull(): boolean {
    return this.#entryUsed > ENTRY_WORK_MAX;
  }

  /** Starts counting for a request with these commands. */
  begin(settings: SettingValues, commands: readonly (readonly string[])[]): void {
    this.settings = settings;
    this.used = this.saved = this.collected = this.#earned = this.#heldBytes = this.#matchingUnits = 0;
    this.#freeUnits = this.#freeRemovals = this.#addedBytes = this.#addedCount = this.#pageBytes = 0;
    this.memory.begin(settings.redisRequestMemoryBytesMax);
    this.#checkAt = PULSE_UNITS;
    this.#entryRequests++;
    this.scripts.clear();
    for (const args of commands) {
      this.#earn(CREDIT.command + CREDIT.argument * args.length);
      for (const { length } of args) this.#earn(CREDIT.byte * length);
    }
  }

  /** Adds the request to its entry. Returns the estimated time that this server has spent on it, in milliseconds. */
  end(): number {
    // Work above the budget was refused before it was done.
    const done = Math.min(this.used, this.budget);
    this.#entryUsed += done + COST.command;
    return (done - this.saved) / UNITS_PER_MS;
  }

  /** The seed of the current request's random numbers, from its position in the log. */
  seed(stampMs: number, version: number): number {
    const mixed = Math.imul(stampMs, 0x9e37_79b1) + Math.imul(version, 65_599) + this.#entryIndex;
    return (this.#entryRequests % 2 ** 21) * 2 ** 32 + (mixed >>> 0);
  }

  /** The work that the request is allowed, given the data that it has used so far. */
  get budget(): number {
    const { redisWorkMsBase, redisWorkMsMax } = this.settings;
    return (
      this.#freeUnits + Math.min(redisWorkMsBase * UNITS_PER_MS + this.#earned, redisWorkMsMax * UNITS_PER_MS)
    );
  }

  /** Throws `LimitExceeded` above the budget. */
  charge(units: number): void {
    this.used += units;
    if (this.used < this.#checkAt) return;
    const budget = this.#isRemoving ? Infinity : this.budget;
    if (this.used > budget) {
      const isAtCeiling = budget - this.#freeUnits === this.settings.redisWorkMsMax * UNITS_PER_MS;
      throw new LimitExceeded(isAtCeiling ? 'redisWorkMsMax' : 'redisWorkMsBase');
    }
    this.#checkAt = Math.min(this.used + PULSE_UNITS, budget + 1);
    this.pulse();
    longWork.onStep();
  }

  /** Charges for work that a cache has saved this server. It takes no time, so it brings no pulse closer. */
  chargeSaved(units: number): void {
    this.#checkAt = Math.min(this.#checkAt + units, this.budget + 1);
    this.charge(units);
    this.saved += units;
  }

  get canMatch(): boolean {
    return this.#matchingUnits < MATCHING_UNITS_MAX;
  }

  /** Counts work for the patterns of subscribers, which never exceeds the budget. Returns `canMatch`. */
  chargeMatching(units: number): boolean {
    const allowed = Math.min(units, MATCHING_UNITS_MAX - this.#matchingUnits);
    this.#matchingUnits += allowed;
    this.#freeUnits += allowed;
    this.charge(allowed);
    return this.canMatch;
  }

  /** Wraps a function that runs for each of many items without a charge, such as the comparison of a sort, so that it sends pulses. */
  pulsing<A, B, T>(run: (a: A, b: B) => T): (a: A, b: B) => T {
    let calls = 0;
    return (a, b) => {
      if (++calls % PULSE_CALLS === 0) this.pulse();
      return run(a, b);
    };
  }

  /** Runs a command that removes data. Its work is bounded by the data, so the budget does not stop it. */
  removing<T>(run: () => T): T {
    if (this.#freeRemovals === FREE_REMOVALS_MAX) return run();
    const before = this.used;
    this.#isRemoving = true;
    try {
      return run();
    } finally {
      this.#isRemoving = false;
      if (this.used - before > FREE_REMOVAL_UNITS_MIN) {
        this.#freeUnits += this.used - before;
        this.#freeRemovals++;
      }
      this.#checkAt = Math.min(this.#checkAt, this.budget + 1);
    }
  }

  /** Applies the budget to a part of a removal whose work is not bounded by the data, because arguments can repeat it. */
  limited<T>(run: () => T): T {
    const wasRemoving = this.#isRemoving;
    this.#isRemoving = false;
    try {
      return run();
    } finally {
      this.#isRemoving = wasRemoving;
    }
  }

  /** Counts stored bytes that go into the reply as this many items, so that one above a limit is refused before it fills the memory. */
  collect(bytes: number, items = 1): void {
    if ((this.collected += bytes) > this.settings.redisReplyBytesMax)
      throw new LimitExceeded('redisReplyBytesMax');
    this.memory.use(bytes + MEMORY.item * items);
  }

  /**
   * Counts data that the request keeps until it commits, and the memory that it takes.
   *
   * Spilled elements are exempt from `redisChangesBytesMax` up to a multiple of the stored pages, so that a collection of any size can be
   * copied or sorted, but a loop cannot fill the disk.
   */
  hold(bytes: number, memoryBytes = WRITTEN_COPIES * bytes): void {
    this.#heldBytes += bytes;
    const excess = this.#heldBytes - this.settings.redisChangesBytesMax;
    if (excess > 0) {
      const spilledBytes = Math.min(this.#addedBytes, this.workingSet.spilledBytes);
      if (excess > Math.min(spilledBytes, SPILLED_COPIES_MAX * this.#pageBytes))
        throw new LimitExceeded('redisChangesBytesMax');
    }
    this.memory.keep(memoryBytes);
  }

  /** Like `hold`, for elements that are added to a collection. */
  holdElements(count: number, bytes: number): void {
    this.#addedBytes += bytes;
    this.#addedCount += count;
    this.hold(bytes + OVERHEAD_BYTES.element * count, 0);
    this.holdPages();
  }

  /** Charges the memory of the working set. Added elements count until they are in a value file, even after they were spilled. */
  holdPages(): void {
    const { loadedBytes, changedBytes, spilledBytes } = this.workingSet;
    const addedBytes = this.#addedBytes + ELEMENT_HEAD_BYTES * this.#addedCount - spilledBytes;
    this.memory.setPages(loadedBytes + Math.max(changedBytes, CONVERTED_COPIES * addedBytes));
  }

  /** Charges for examining some of the keys that the request has already used. */
  examineSlots(examined: number): void {
    this.charge(COST.slot * examined);
  }

  /** Call this once per request for each key that was stored before the request. */
  earnKey(): void {
    this.#earn(CREDIT.key);
  }

  /** Call this once per request for stored elements or bytes that it reads. */
  earnData(elements: number, bytes: number): void {
    this.#earn(CREDIT.element * elements + CREDIT.byte * bytes);
  }

  /** Runs a read of data that has already earned its work. */
  rereading<T>(read: () => T): T {
    const earned = this.#earned;
    const result = read();
    this.#earned = earned;
    return result;
  }

  /** Call this once per request for each stored page that it uses, whether or not the page is cached. */
  usePage(page: UsedPage): void {
    this.#pageBytes += page.bytes;
    this.earnData(page.isLeaf ? page.entries : 0, page.bytes);
    const cost = costOfPage(page.entries, page.bytes);
    this.charge(cost);
    if (page.isCached) this.saved += cost;
  }

  /** Notes the charge for compiling a script. The entry pays it only once, so that it has space for many runs of a large script. */
  compiled(digest: string, units: number): void {
    if (this.#entryScripts.has(digest)) this.#entryUsed -= units;
    else this.#entryScripts.add(digest);
  }

  /** The error reply for an aborted request. */
  describe(reason: Aborted): string {
    if (!(reason instanceof LimitExceeded)) return reason.message;
    const { message, setting } = reason;
    // Raising this limit does not help, because it follows the memory of the servers.
    const advice = setting === 'redisRequestMemoryBytesMax' ? ': request less at once' : '';
    return `ERR ${message}, so nothing was executed${advice}; the replicated setting ${setting} is ${this.settings[setting]}`;
  }

  #earn(units: number): void {
    this.#earned += units;
  }
}

export interface UsedPage {
  readonly isLeaf: boolean;
  readonly entries: number;
  /** The size of its keys and values. */
  readonly bytes: number;
  /** True if this server did not have to read it from the storage. */
  readonly isCached: boolean;
}

export const costOfPage = (entries: number, bytes: number): number =>
  COST.page + costOfBytes(bytes) + COST.element * entries;

/**
 * The scripts whose compilation the current request has been charged for. Every server has them in its cache
 * (`lua/engine.ts`), so further runs compile nothing.
 */
export class ChargedScripts {
  digests = new Set<string>();
  /** The size of their compiled images. */
  bytes = 0;

  clear(): void {
    if (this.bytes === 0) return;
    // A new set is cheaper than `clear`, which calls into V8's runtime.
    this.digests = new Set();
    this.bytes = 0;
  }
}
