#!/bin/sh
# `redis-server` and `valkey-server` in the image. Adds the settings that other images take from variables and mounts, or refuses
# them. See docs/redis-server.md#image.
# Variables with flags are split into words, but their words are not patterns.
set -euf

note() { echo "kvraft: $*" >&2; }

refuse() {
  note "$*"
  exit 2
}

# Prints REDIS_<name>, or else VALKEY_<name>.
setting() { printenv "REDIS_$1" "VALKEY_$1" | grep -m 1 . || true; }

# Refuses a variable of Bitnami's images, unless it is empty or has the value that changes nothing.
refuse_setting() {
  case $(setting "$1") in
    '' | $2) ;;
    *) refuse "REDIS_$1 or VALKEY_$1 is set, which this image does not read: unset it, and pass $3 in REDIS_EXTRA_FLAGS" ;;
  esac
}

case " $* " in
  *' --dir '*) ;;
  *) [ ! -e /bitnami ] || refuse 'a volume is mounted in /bitnami, but this image keeps its data in /data:' \
    "mount Bitnami's data directory there, and add --appendonly yes to REDIS_EXTRA_FLAGS" ;;
esac

password=$(setting PASSWORD)
password_file=$(setting PASSWORD_FILE)

# The images of Bitnami and Redis Stack read their variables only if the container has no command of its own.
# The flags that kvraft's messages ask for do not count, because following that advice must not remove the password.
if [ $# = 0 ] || [ "$1" = --use-data ] || [ "$1" = --skip-unsupported ]; then
  [ ! -e /opt/bitnami ] || refuse 'this image does not read the files in /opt/bitnami: mount a redis.conf elsewhere,' \
    'and pass its path and --requirepass <password> as the command'
  refuse_setting TLS_ENABLED no '--port 0, --tls-port and the other TLS directives'
  refuse_setting ACLFILE '' --aclfile
  refuse_setting DISABLE_COMMANDS '' --rename-command
  refuse_setting ALLOW_REMOTE_CONNECTIONS yes '--bind 127.0.0.1'
  refuse_setting REPLICATION_MODE '[mp]*' --replicaof
  set -- ${REDIS_ARGS-} ${REDIS_EXTRA_FLAGS-} "$@"
  [ -z "$password_file" ] || password=$(cat "$password_file")
  if [ -n "$password$password_file" ]; then
    [ -n "$password" ] || refuse "the password file $password_file is empty"
    note "clients need the password from the environment; to run without one, use the command: redis-server --requirepass ''"
    set -- --requirepass "$password" "$@"
  fi
  [ ! -e /redis-stack.conf ] || set -- /redis-stack.conf "$@"
elif [ -n "$password$password_file${REDIS_ARGS-}${REDIS_EXTRA_FLAGS-}" ]; then
  case "$* ${VALKEY_EXTRA_FLAGS-}" in
    *--requirepass*) ;;
    *) note 'the container has a command, so REDIS_PASSWORD, REDIS_ARGS and similar variables have no effect:' \
      'only requirepass in the command or in redis.conf sets a password' ;;
  esac
fi

exec "$(dirname "$(readlink -f "$0")")/kvraft.sh" redis-server "$@" ${VALKEY_EXTRA_FLAGS-}
