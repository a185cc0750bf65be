# /etc/nutcracker/nutcracker.yml: twemproxy spreads sessions and counters over two clusters.
#
# Run it with HAProxy (haproxy.cfg) on each application host. In each cluster, create the user `default` with the
# same password and write access to redis/. Clients must use RESP2, and send nothing but AUTH when they connect;
# ioredis.json has those options.
#
# - The shards are fixed. If you add one, or change the hash, weights, names or auto_eject_hosts, existing keys
#   appear to be missing.
# - An error does not mean that the command was not executed. Repeating an INCR can count it twice.
# - Nothing is atomic across shards. Give all keys of a script one hash tag, as in {user:7}:visits.
# - Queues and client-side caching do not work, because the proxy lacks MULTI, blocking commands, streams, pub/sub,
#   SCAN and others.
# - All clients are one user for permissions, quotas and the audit log.
sessions:
  listen: 127.0.0.1:7000
  redis: true
  redis_auth: the-password
  hash: murmur
  hash_tag: '{}'
  distribution: ketama
  auto_eject_hosts: false
  timeout: 10000
  servers:
    - 127.0.0.1:7001:1 a
    - 127.0.0.1:7002:1 b
