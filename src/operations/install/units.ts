/** The systemd units. `deploy/kvraft.service` is a copy of the first server's. */
import { exitCodes } from '../../common/exit-codes.ts';
import { BACKUP_UNIT, type Installation } from './installation.ts';

const serverSettings = ({
  name,
  directory,
  state,
}: Installation): string => `ExecStartPre=-+/usr/bin/find ${directory} -maxdepth 1 -type f -name config.json -execdir chown -h root:${name} {} + -execdir chmod g+r {} +
LogsDirectory=${name}
LogsDirectoryMode=0750
Environment=KVRAFT_PATH=/var/lib/${state}
# Has this machine's server ID, as in KVRAFT_ID=0. It can hold other settings too.
EnvironmentFile=-${directory}/environment
ExecStart=/usr/bin/env kvraft server --config ${directory}/config.json
# The server replaces its certificate and cluster secret there.
ReadWritePaths=-${directory}
LimitNOFILE=65536
# A restart cannot fix an invalid configuration or damaged data.
RestartPreventExitStatus=${exitCodes.usage} ${exitCodes.damaged}
RestartSec=1`;

const backupSettings = ({
  name,
  directory,
  state,
}: Installation): string => `# The command remembers the cluster's members in its home directory.
CacheDirectory=${name}
Environment=HOME=/var/cache/${name}
# A verification needs a disk for a copy of the data. systemd empties this one when the unit stops.
Environment=TMPDIR=/var/tmp
Environment=BACKUP_LOCATION=/var/lib/${state}
Environment="BACKUP_OPTIONS=--every 24h --keep-days 7 --verify-every 7d"
# Has the servers and the token. It can override the variables above, and add S3 settings and recipients.
EnvironmentFile=${directory}/environment
WorkingDirectory=${directory}
ExecStart=/usr/bin/env kvraft backup --continuous $BACKUP_OPTIONS \${BACKUP_LOCATION}
# Restart after every failure, because a new cluster rejects the token until it has created its users.
RestartSec=10`;

export function unitText(installation: Installation): string {
  const { name, directory, state } = installation;
  const isBackup = name === BACKUP_UNIT;
  return `[Unit]
Description=kvraft ${isBackup ? 'continuous backup' : 'server'}
After=network-online.target
Wants=network-online.target
RequiresMountsFor=/var/lib/${state}
# Restart without limit, because a port in use or a full disk can be temporary.
StartLimitIntervalSec=0

[Service]
User=${name}
StateDirectory=${state}
StateDirectoryMode=0700
# Gives the user any file that root has added. Root keeps those that it edits.
ExecStartPre=-+/usr/bin/find ${directory} -maxdepth 1 -type f ! -name *.service ! -name environment ! -name config.json -execdir chown -h ${name}: {} +
${(isBackup ? backupSettings : serverSettings)(installation)}
Restart=always
NoNewPrivileges=true
PrivateDevices=true
PrivateTmp=true
ProtectHome=true
ProtectSystem=full

[Install]
WantedBy=multi-user.target
`;
}

/** The unit in a bundle, for scripts that copy the bundle to /etc and enable this file. */
export const INSTALLING_UNIT = `[Unit]
Description=kvraft installation

[Service]
# Installs this directory, which replaces this unit with the real one. %Y needs systemd 251 or later.
ExecStart=/usr/bin/env kvraft install %Y

[Install]
WantedBy=multi-user.target
`;
