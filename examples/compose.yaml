# A Redis primary with two replicas. With the image kvraft-redis, they are a Raft cluster: any one container or volume
# can fail, and no acknowledged write is lost. See docs/redis-replicas.md.
#
# From the root of the repository:
#   docker build --file deploy/Dockerfile --target redis --tag kvraft-redis .
#   docker compose --file examples/compose.yaml up --detach --wait
#   docker compose --file examples/compose.yaml exec redis-2 redis-cli incr visits
#   docker compose --file examples/compose.yaml exec redis kvraft status
#
# Applications in the same network connect to redis-any:6379. That name has the addresses of all three servers, and
# with replica-read-only no, each server accepts every command. Set REDIS_PASSWORD before you publish a port.
name: kvraft-redis

x-server: &server
  image: kvraft-redis
  restart: unless-stopped
  networks:
    default:
      aliases: [redis-any]
  environment:
    REDISCLI_AUTH: &password ${REDIS_PASSWORD:-change-me}
    # An empty primary waits for both replicas, because either can have the data.
    KVRAFT_REPLICAS: 2
  healthcheck:
    test: redis-cli ping | grep PONG
    interval: 5s
    start_period: 1m

services:
  redis:
    <<: *server
    command: [redis-server, --requirepass, *password, --replica-read-only no]
    volumes: ['redis:/data']
  redis-2:
    <<: *server
    command: &replica
      - redis-server
      - --requirepass
      - *password
      - --masterauth
      - *password
      - --replicaof redis 6379
      - --replica-read-only no
    volumes: ['redis-2:/data']
  redis-3:
    <<: *server
    command: *replica
    volumes: ['redis-3:/data']

volumes:
  redis:
  redis-2:
  redis-3:
