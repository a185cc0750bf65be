#!/bin/sh
# `kvraft` in the image, which starts as root like Redis's. Runs every command without root, so that `docker exec` leaves no
# files that the server cannot use.
set -eu
# Process 1 gets only the signals that it handles.
trap 'exit 143' TERM INT

# As in Redis's image, the other users of the host cannot read the dumps in a bind mount. A umask of the container's own stays.
[ "$(umask)" != 0022 ] || umask 0077

kvraft=$(dirname "$(readlink -f "$0")")/../../bin/kvraft.js
init=
# tini starts after the change of user, because root cannot signal the server without the capability KILL.
[ $$ != 1 ] || init='tini --'
[ "$(id -u)" = 0 ] || exec $init "$kvraft" "$@"

# Existing data keeps its owner, so that a command without the service's `user` does not take the data from the service.
owner=$(stat --format=%u:%g kvraft 2>/dev/null) || owner=0:0
[ "${owner%:*}" != 0 ] || owner=999:999
as_owner="setpriv --reuid=${owner%:*} --regid=${owner#*:} --clear-groups --no-new-privs --"

if ! $as_owner true; then
  echo 'kvraft: cannot give up root: add the capabilities SETUID, SETGID and CHOWN,' \
    'or run the container as a user that owns its volume, such as 999' >&2
  exit 2
fi

# Gives the owner those files in a path that match the tests of find. The server reports a file that it then still cannot use.
take() {
  [ -e "$1" ] || return 0
  $as_owner find "$@" -prune -print0 | xargs -0r chown --no-dereference --recursive "$owner" ||
    echo "kvraft: cannot give $1 to user $owner: run chown on the host, or add the capability CHOWN" >&2
}

if [ "${1-}" = redis-server ] || [ "${1-}" = server ]; then
  [ "$PWD" = / ] || $as_owner test -w . -a -r . || chown "$owner" . || true
  take ./kvraft ! -user "${owner%:*}"
fi

if [ "${1-}" = redis-server ]; then
  shift
  # Redis runs as root unless its entry point starts it. A start must be able to read its files, and a save to move them.
  for file in *.rdb *.aof *.acl */*.manifest; do
    case " $* " in
      *' --write-back '*) take "./${file%/*}" ! -user "${owner%:*}" ;;
      *) take "./${file%/*}" '(' ! -readable -o -type d ! -writable ')' ;;
    esac
  done
  # For the same reason, only root might be able to read the configuration, which is often a read-only mount.
  if [ -r "${1-}" ] && ! $as_owner test -r "$1"; then
    exec <"$1"
    shift
    set -- - "$@"
  fi
  set -- redis-server "$@"
fi

exec $as_owner $init "$kvraft" "$@"
