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

# Prints a variable of Bitnami's images with advice, unless it is empty or matches the values that change nothing.
unsupported() {
  case $(setting "$1") in
    '' | $2) ;;
    *) printf '\n  %s' "REDIS_$1 or VALKEY_$1: $3" ;;
  esac
}

case " $* " in
  *' --dir '*) ;;
  *) [ ! -e /bitnami ] || refuse 'a volume is mounted in /bitnami, but this image keeps its data in /data:' \
    "mount Bitnami's data directory there, and add --appendonly yes to REDIS_EXTRA_FLAGS" ;;
esac

# A user of the default image expects its variables to protect this one too.
password=${KVRAFT_PASSWORD:-$(setting PASSWORD)}
password_file=${KVRAFT_PASSWORD_FILE:-$(setting PASSWORD_FILE)}

# The images of Bitnami and Redis Stack read their variables only if the container has no command of its own.
# The flags that kvraft's messages ask for do not count, because following that advice must not remove the password.
if [ $# = 0 ] || [ "$1" = --use-data ] || [ "$1" = --skip-unsupported ]; then
  found=$(
    unsupported TLS_ENABLED '[nNfF0]*' 'add --port 0, --tls-port and the other TLS directives'
    unsupported ACLFILE '' 'add --aclfile <file>'
    unsupported DISABLE_COMMANDS '' "add --rename-command <command> '' for each command"
    unsupported ALLOW_REMOTE_CONNECTIONS '[yYtT1]*' 'add --bind 127.0.0.1'
    unsupported REPLICATION_MODE '[mp]*' 'kvraft cannot be a replica of Redis, so remove this service'
    [ ! -e /opt/bitnami ] || printf '\n  %s' 'the files in /opt/bitnami: name your redis.conf as the first argument'
  )
  [ -z "$found" ] || refuse "this image does not read these settings of Bitnami's. Give the container the command" \
    "redis-server --appendonly yes --requirepass <password>, and replace them:$found"
  set -- ${REDIS_ARGS-} ${REDIS_EXTRA_FLAGS-} "$@"
  for row in OVERRIDES_FILE=include PORT_NUMBER=port AOF_ENABLED=appendonly; do
    value=$(setting "${row%=*}")
    [ -z "$value" ] || set -- "--${row#*=}" "$value" "$@"
  done
  rules=$(setting RDB_POLICY | tr '#' ' ')
  case $rules/$(setting RDB_POLICY_DISABLED) in
    ?*/* | /[yYtT1]*) set -- --save "$rules" "$@" ;;
  esac
  directory=$(setting DATA_DIR)
  case ${directory%/} in
    '' | /data) ;;
    # Version 0.5 did not read this variable.
    *) if [ -e /data/kvraft ]; then
      note "ignoring REDIS_DATA_DIR, because this server already has its data in /data"
    else set -- --dir "$directory" "$@"; fi ;;
  esac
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
