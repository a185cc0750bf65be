import { KvStateMachine } from '../../../state/machine/machine.ts';
import { Service } from '../../../server/service/service.ts';
import { openViewServer, type OpenViewServer } from '../../../replication/replica/open/view-server.ts';
import {
  openPrimaryBackup,
  type OpenPrimaryBackup,
  type PrimaryBackupTimings,
} from '../../../replication/replica/open/open-primary-backup.ts';
import { SimMachine, type MachineOptions, type OpenParts, type Surroundings } from '../machine.ts';
import type { SimProcess } from '../process.ts';
import { HISTORY_LIMITS, machineOptions } from '../world-options.ts';
import { plainPasswords } from '../access/plain-passwords.ts';
import { recordAnnouncements } from '../announcements.ts';

const DIRECTORY = 'data';

export interface PrimaryBackupMachineOptions extends MachineOptions<SimMachine<OpenParts>> {
  /** The network IDs of all servers and all monitors. */
  readonly serverIds: readonly number[];
  readonly viewServerIds: readonly number[];
  readonly timings: PrimaryBackupTimings;
}

/** One server of the primary/backup engine. */
export class PrimaryBackupMachine extends SimMachine<OpenPrimaryBackup<KvStateMachine>> {
  readonly #options: PrimaryBackupMachineOptions;
  #service: Service | null = null;

  constructor(options: PrimaryBackupMachineOptions) {
    super(options);
    this.#options = options;
  }

  /** Creates another machine with this one's configuration and an empty disk. */
  twin(own: Pick<PrimaryBackupMachineOptions, 'machine' | 'events'>): PrimaryBackupMachine {
    return new PrimaryBackupMachine({ ...this.#options, ...own });
  }

  get service(): Service | null {
    return this.open === null ? null : this.#service;
  }

  protected override opened(
    surroundings: Surroundings,
    { clock }: SimProcess,
  ): OpenPrimaryBackup<KvStateMachine> {
    const { serverId, serverIds, viewServerIds, world, timings } = this.#options;
    const open = openPrimaryBackup({
      ...surroundings,
      serverId,
      servers: serverIds,
      viewServers: viewServerIds,
      directory: DIRECTORY,
      makeMachine: (storage) => new KvStateMachine(storage, machineOptions(world), HISTORY_LIMITS),
      options: world.replica,
      segmentBytes: world.segmentBytes,
      timings,
    });
    this.#service = new Service({ ...open, serverId, clock, passwords: plainPasswords(clock) });
    recordAnnouncements(open.machine, world);
    return open;
  }

  protected override begin({ replica }: OpenPrimaryBackup<KvStateMachine>): void {
    replica.start();
  }
}

/** One monitor (a server of the view service). */
export class ViewServerMachine extends SimMachine<OpenViewServer> {
  readonly #options: PrimaryBackupMachineOptions;

  constructor(options: PrimaryBackupMachineOptions) {
    super(options);
    this.#options = options;
  }

  protected override opened(surroundings: Surroundings): OpenViewServer {
    const { serverId, viewServerIds, world, timings } = this.#options;
    return openViewServer({
      ...surroundings,
      serverId,
      servers: viewServerIds,
      directory: DIRECTORY,
      options: world.replica,
      segmentBytes: world.segmentBytes,
      timings,
    });
  }

  protected override begin({ viewServer }: OpenViewServer): void {
    viewServer.start();
  }
}

export type AnyMachine = PrimaryBackupMachine | ViewServerMachine;
