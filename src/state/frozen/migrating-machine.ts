import type { Reply } from '../../api/replies.ts';
import { assert } from '../../base/assert.ts';
import { KvraftError } from '../../common/errors.ts';
import { OLDEST_RELEASE, versionFor } from '../../common/releases.ts';
import type { Outage } from '../../common/state-machine.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { KvStateMachine, type ReplayedState } from '../machine/machine.ts';
import { deleteHeader, hasHeader } from '../saved/state-header.ts';
import { loadFrozenProgram, needsFrozenProgram, type FrozenMachine } from './program.ts';

/** The hash of an empty state before its first release record, as servers of the previous release report it. */
const BLANK_HASH = 'b787c7541014ee82';

/**
 * The state machine for data of any release (docs/adr/0091-frozen-state-machine.md). A log replays only under its own release's rules,
 * so the frozen machine is in charge below `OLDEST_RELEASE`. Meanwhile, this one is empty apart from the facts that it forwards, and
 * nothing else may read the state. It takes over in `load`, once the state has been upgraded and is durable.
 */
export class MigratingMachine extends KvStateMachine {
  readonly #setup: ConstructorParameters<typeof KvStateMachine>;
  #frozen: FrozenMachine | null = null;
  /** True while nothing is stored or applied. The next command or release record shows whose rules the log follows. */
  #isBlank = true;
  /** True if the frozen machine has saved all that it has applied. */
  #isSaved = false;

  constructor(...setup: ConstructorParameters<typeof KvStateMachine>) {
    super(...setup);
    this.#setup = setup;
  }

  get #storage(): StateStorage {
    return this.#setup[0];
  }

  override load(): void {
    this.#frozen = needsFrozenProgram(this.#storage) ? this.#loadFrozen() : null;
    // An unused store has saved an empty state. It can still begin at any release, like its peers that have saved nothing.
    if (this.#frozen?.stateHash() === BLANK_HASH) {
      deleteHeader(this.#storage);
      this.#frozen = null;
    }
    this.#isBlank = !hasHeader(this.#storage);
    this.#isSaved = false;
    if (this.#frozen === null) super.load();
  }

  #loadFrozen(): FrozenMachine {
    const frozen = new (loadFrozenProgram().KvStateMachine)(...this.#setup);
    frozen.load();
    frozen.onKeyChange = (version, key) => this.onKeyChange(version, key);
    return frozen;
  }

  /**
   * Returns the frozen machine if it has to make the next change, and null otherwise. A blank state is at release 1, unless its first
   * change is an upgrade beyond the frozen release.
   */
  #beginChange(release = OLDEST_RELEASE): FrozenMachine | null {
    if (this.#isBlank && release <= OLDEST_RELEASE) this.#frozen = this.#loadFrozen();
    this.#isBlank = false;
    this.#isSaved = false;
    return this.#frozen;
  }

  override apply(bytes: Uint8Array, stampMs: number, beginsEntry = true, index = 0): Reply {
    const frozen = this.#beginChange();
    if (frozen === null) return super.apply(bytes, stampMs, beginsEntry, index);
    frozen.gate = this.gate;
    return frozen.apply(bytes, stampMs, beginsEntry, index);
  }

  override upgrade(release: number, stampMs: number): void {
    const wasBlank = this.#isBlank;
    const frozen = this.#beginChange(release);
    if (frozen === null) return super.upgrade(release, stampMs);
    assert(release <= OLDEST_RELEASE, 'a migration is complete before the next upgrade');
    frozen.upgrade(release, stampMs);
    // An empty state has nothing in files, so it needs no checkpoint first.
    if (wasBlank && this.needsReload && this.save()) this.load();
  }

  override save(bytesMax = Infinity): boolean {
    // A header would claim a release that the log has not named yet.
    if (this.#isBlank) return true;
    if (this.#frozen === null) return super.save(bytesMax);
    // A further save could append to files after the checkpoint that `load` relies on.
    if (!this.#isSaved || !this.needsReload) this.#isSaved = this.#frozen.save(bytesMax);
    return this.#isSaved;
  }

  override get isFrozen(): boolean {
    return this.#frozen !== null;
  }

  /** See `StateMachine.needsReload`. */
  get needsReload(): boolean {
    return this.#frozen?.release === OLDEST_RELEASE;
  }

  override get replayed(): ReplayedState {
    return this.#frozen ?? this;
  }

  override openChangeFeed(...feed: Parameters<KvStateMachine['openChangeFeed']>) {
    if (this.#frozen === null) return super.openChangeFeed(...feed);
    throw new KvraftError(
      'UNSUPPORTED_VERSION',
      `the cluster version is ${this.#frozen.release}: upgrade the servers to kvraft ${versionFor(OLDEST_RELEASE)} or later, ` +
        'and run kvraft upgrade --finish',
    );
  }

  // What the replica, a recovery and a restore need of the machine that is in charge.

  override recover(version: number, stampMs: number): void {
    const frozen = this.#beginChange();
    if (frozen === null) return super.recover(version, stampMs);
    frozen.recover(version, stampMs);
  }

  override stateHash(): string {
    return this.#isBlank ? BLANK_HASH : (this.#frozen?.stateHash() ?? super.stateHash());
  }

  override nextDeadlineMs(): number | null {
    return this.#frozen === null ? super.nextDeadlineMs() : this.#frozen.nextDeadlineMs();
  }

  override deadlineCommand(nowMs?: number): Uint8Array {
    return this.#frozen?.deadlineCommand(nowMs) ?? super.deadlineCommand(nowMs);
  }

  override resumeCommand(outage: Outage, isBehind: boolean): Uint8Array | null {
    return this.#frozen === null
      ? super.resumeCommand(outage, isBehind)
      : this.#frozen.resumeCommand(outage, isBehind);
  }

  override get version(): number {
    return this.#frozen?.version ?? super.version;
  }

  override get writeCount(): number {
    return this.#frozen?.writeCount ?? super.writeCount;
  }

  override get keyCount(): number {
    return this.#frozen?.keyCount ?? super.keyCount;
  }

  override get epochMs(): number | null {
    return this.#frozen === null ? super.epochMs : this.#frozen.epochMs;
  }

  override get epochMsMax(): number {
    return this.#frozen?.epochMsMax ?? super.epochMsMax;
  }

  override get replayMs(): number {
    return this.#frozen?.replayMs ?? super.replayMs;
  }

  override get logBytesMax(): number | undefined {
    return this.#frozen === null ? super.logBytesMax : this.#frozen.logBytesMax;
  }

  override get archived(): KvStateMachine['archived'] {
    return this.#frozen === null ? super.archived : this.#frozen.archived;
  }

  override get backupReport(): KvStateMachine['backupReport'] {
    return this.#frozen === null ? super.backupReport : this.#frozen.backupReport;
  }

  override get restoreStage(): KvStateMachine['restoreStage'] {
    return this.#frozen?.restoreStage ?? super.restoreStage;
  }

  override get space(): KvStateMachine['space'] {
    return this.#frozen?.space ?? super.space;
  }

  override get prefetch(): KvStateMachine['prefetch'] {
    return this.#frozen === null ? super.prefetch : null;
  }
}
