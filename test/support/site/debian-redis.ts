/** Gives a machine a Redis as Debian's package installs it: the same user, directories, unit and configuration. */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { programFile, whyWithout } from '../programs.ts';
import type { Machine } from './site.ts';

export const whyNoDebianRedis = (): string | false => whyWithout('redis-server', 'redis.conf');

/** Machines share the host's /usr, so the programs are in /usr/local/bin. */
const LOCAL = '/usr/local';

/**
 * Starts `redis-server.service` with a password, on the loopback interface and the machine's address, and installs `redis-cli`.
 * `directives` are added to /etc/redis/redis.conf.
 */
export async function startDebianRedis(machine: Machine, password: string, directives = ''): Promise<void> {
  const config = programFile('redis.conf');
  const packaged = readFileSync(join(config, '../../../usr/lib/systemd/system/redis-server.service'), 'utf8');
  const staging = join(machine.files, 'root/redis');
  mkdirSync(staging);
  for (const name of ['redis-server', 'redis-cli'])
    copyFileSync(join(dirname(programFile('redis-server')), name), join(staging, name));
  // The Redis of the tests is built without systemd's library, so it cannot send a notification.
  const unit = packaged.replaceAll('/usr/bin/', `${LOCAL}/bin/`).replace('Type=notify', 'Type=exec');
  writeFileSync(join(staging, 'redis-server.service'), unit);
  const additions = `bind 127.0.0.1 ${machine.address}\nrequirepass ${password}\n${directives}\n`;
  writeFileSync(join(staging, 'redis.conf'), readFileSync(config, 'utf8') + additions);
  await machine.run(`
    cd /root/redis
    /usr/sbin/useradd --system --user-group --home-dir /var/lib/redis redis
    install -d -o redis -g redis -m 750 /var/lib/redis /var/log/redis
    install -d -o redis -g redis -m 2770 /etc/redis
    install -o redis -g redis -m 640 redis.conf /etc/redis/
    install redis-server redis-cli ${LOCAL}/bin/
    install -D -m 644 redis-server.service ${LOCAL}/lib/systemd/system/redis-server.service
    rm -r /root/redis
    systemctl enable --now redis-server &&
      timeout 60 sh -c 'until REDISCLI_AUTH=${password} redis-cli ping | grep -q PONG; do sleep 0.1; done' ||
      { journalctl --unit redis-server --lines=20 --output=cat; exit 1; }`);
}
