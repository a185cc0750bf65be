# A Redis primary with two replicas, a continuous backup, and Prometheus with kvraft's alerts. With the image
# kvraft-redis, the servers are a Raft cluster: any one container or volume can fail, and no acknowledged write is lost.
# docs/redis-compose.md leads through this file.
#
# Applications in the same network connect to redis-any:6379. That name has the addresses of all three servers, and
# with replica-read-only no, each server accepts every command.
name: kvraft-redis

x-password: &password ${REDIS_PASSWORD:?set it in the file .env}

x-server: &server
  image: kvraft-redis
  restart: unless-stopped
  networks:
    default:
      aliases: [redis-any]
  environment:
    REDISCLI_AUTH: *password
    # An empty primary waits for both replicas, because either can have the data.
    KVRAFT_REPLICAS: 2
    # The console and the metrics.
    KVRAFT_HTTP_PORT: 8100
  configs: [{ source: redis, target: /etc/redis.conf }]
  healthcheck:
    test: redis-cli ping | grep PONG
    interval: 5s
    start_period: 1m

# Each server announces its name, so that the others recognize a new container with an empty volume as its replacement.
services:
  redis:
    <<: *server
    command:
      - redis-server
      - /etc/redis.conf
      - --replica-announce-ip redis
    volumes: ['redis:/data']
    ports: ['127.0.0.1:8100:8100']
  redis-2:
    <<: *server
    command:
      - redis-server
      - /etc/redis.conf
      - --replica-announce-ip redis-2
      - --replicaof redis 6379
    volumes: ['redis-2:/data']
    ports: ['127.0.0.1:8101:8100']
  redis-3:
    <<: *server
    command:
      - redis-server
      - /etc/redis.conf
      - --replica-announce-ip redis-3
      - --replicaof redis 6379
    volumes: ['redis-3:/data']
    ports: ['127.0.0.1:8102:8100']

  backup:
    image: kvraft-redis
    restart: unless-stopped
    command: kvraft backup --continuous /backups --keep-days 14 --verify-every 7d
    environment:
      KVRAFT_SERVERS: redis-any:6379
      KVRAFT_PASSWORD: *password
    volumes: ['backups:/backups']

  prometheus:
    image: prom/prometheus
    restart: unless-stopped
    configs:
      - { source: prometheus, target: /etc/prometheus/prometheus.yml }
      - { source: alerts, target: /etc/prometheus/alerts.yaml }
    volumes: ['prometheus:/prometheus']
    ports: ['127.0.0.1:9090:9090']

volumes:
  redis:
  redis-2:
  redis-3:
  backups:
  prometheus:

configs:
  redis:
    content: |
      requirepass "${REDIS_PASSWORD}"
      masterauth "${REDIS_PASSWORD}"
      replica-read-only no
      user prometheus on >${METRICS_PASSWORD:?set it in the file .env} +info
  alerts:
    file: ../deploy/alerts.yaml
  prometheus:
    content: |
      global: { scrape_interval: 15s, evaluation_interval: 15s }
      rule_files: [alerts.yaml]
      scrape_configs:
        - job_name: kvraft
          basic_auth: { username: prometheus, password: '${METRICS_PASSWORD}' }
          static_configs: [{ targets: ['redis:8100', 'redis-2:8100', 'redis-3:8100'] }]
