/**
 * The systemd units of a generated cluster. They work in any directory, which `%Y` names, and need no preparation: systemd
 * allocates the user, and gives it copies of the files in `%d`, so that the originals can belong to root.
 */
import { exitCodes } from '../program/exit-codes.ts';

export const BACKUP_UNIT = 'kvraft-backup';

interface Unit {
  readonly description: string;
  readonly user: string;
  /** The directory under /var/lib. */
  readonly state: string;
  /** The files next to the unit that the command reads. */
  readonly files: readonly string[];
  readonly settings: readonly string[];
}

const unitText = ({ description, user, state, files, settings }: Unit): string => `[Unit]
Description=${description}
After=network-online.target
Wants=network-online.target
# Restart without limit, because a port in use or a full disk can be temporary.
StartLimitIntervalSec=0

[Service]
DynamicUser=yes
User=${user}
StateDirectory=${state}
StateDirectoryMode=0700
# systemd 251 or later copies these files from this unit's directory at each start.
${files.map((file) => `LoadCredential=${file}:%Y/${file}`).join('\n')}
${settings.join('\n')}
Restart=always
PrivateDevices=true
ProtectHome=true

[Install]
WantedBy=multi-user.target
`;

export const serverUnit = (name: string, id: number, files: readonly string[]): string =>
  unitText({
    description: `kvraft server ${id}`,
    user: name,
    state: name,
    files,
    settings: [
      `Environment=KVRAFT_PATH=%S/${name}`,
      `ExecStart=/usr/bin/env kvraft server ${id} --config %d/config.json`,
      'LimitNOFILE=65536',
      '# A restart cannot fix an invalid configuration or damaged data.',
      `RestartPreventExitStatus=${exitCodes.usage} ${exitCodes.damaged}`,
      'RestartSec=1',
    ],
  });

export const backupUnit = (): string =>
  unitText({
    description: 'kvraft continuous backup',
    user: BACKUP_UNIT,
    state: 'kvraft-backups',
    files: ['ca.pem'],
    settings: [
      'Environment=BACKUP_LOCATION=%S/kvraft-backups',
      'Environment="BACKUP_OPTIONS=--every 24h --keep-days 7"',
      '# Has the servers and the token. It can override the variables above, and add S3 settings and recipients.',
      'EnvironmentFile=%Y/environment',
      'ExecStart=/usr/bin/env kvraft backup --continuous --ca %d/ca.pem $BACKUP_OPTIONS ${BACKUP_LOCATION}',
      '# Restart after every failure, because a new cluster rejects the token until it has created its users.',
      'RestartSec=10',
    ],
  });
