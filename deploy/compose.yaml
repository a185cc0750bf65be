# Three servers on one machine, for development. Clients in the same Docker network connect to kvraft-0,
# kvraft-1 and kvraft-2. On the host, Redis is on ports 6379 to 6381, etcd on 2379 to 2381, and HTTP on 8100 to 8102.
#
# From the root of the repository:
#   docker build --file deploy/Dockerfile --tag kvraft .
#   echo "KVRAFT_CLUSTER_SECRET=$(openssl rand -hex 32)" > deploy/.env
#   docker compose --file deploy/compose.yaml up --detach
name: kvraft

x-server: &server
  image: kvraft
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  ulimits: { nofile: 65536 }
  configs: [{ source: config, target: /etc/kvraft/config.json }]
  environment:
    # A container that names its configuration never starts without it.
    KVRAFT_CONFIG: /etc/kvraft/config.json
    # The servers authenticate one another with this secret.
    KVRAFT_CLUSTER_SECRET: ${KVRAFT_CLUSTER_SECRET:?see the top of this file}
    # Clients need no password. Remove this line, and create users, before you publish a port without 127.0.0.1.
    KVRAFT_PROTECTED_MODE: 'false'
    # The addresses that Sentinel clients get. For clients in the Docker network, set the variable to kvraft-{id}.
    KVRAFT_REDIS_ANNOUNCE: ${KVRAFT_REDIS_ANNOUNCE:-0=127.0.0.1:6379,1=127.0.0.1:6380,2=127.0.0.1:6381}

services:
  # Each host name ends with the Id of its server in the configuration below.
  kvraft-0:
    <<: *server
    hostname: kvraft-0
    volumes: ['data-0:/var/lib/kvraft']
    ports: ['127.0.0.1:6379:6379', '127.0.0.1:2379:2379', '127.0.0.1:8100:8100']
  kvraft-1:
    <<: *server
    hostname: kvraft-1
    volumes: ['data-1:/var/lib/kvraft']
    ports: ['127.0.0.1:6380:6379', '127.0.0.1:2380:2379', '127.0.0.1:8101:8100']
  kvraft-2:
    <<: *server
    hostname: kvraft-2
    volumes: ['data-2:/var/lib/kvraft']
    ports: ['127.0.0.1:6381:6379', '127.0.0.1:2381:2379', '127.0.0.1:8102:8100']

volumes:
  data-0:
  data-1:
  data-2:

configs:
  config:
    content: |
      {
        "founding": "all",
        "servers": [
          { "Id": 0, "Hostname": "kvraft-0", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100, "EtcdPort": 2379, "RedisPort": 6379 },
          { "Id": 1, "Hostname": "kvraft-1", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100, "EtcdPort": 2379, "RedisPort": 6379 },
          { "Id": 2, "Hostname": "kvraft-2", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100, "EtcdPort": 2379, "RedisPort": 6379 }
        ]
      }
