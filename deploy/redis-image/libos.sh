# The shell functions that the scripts of Bitnami's charts for Redis and Valkey load from /opt/bitnami/scripts. Those scripts continue
# after an error, so without retry_while every pod would conclude that there is no master. The image also has this file under the names
# of the other libraries that they load. The scripts capture standard output, so messages go to standard error.

info() { echo "INFO: $*" >&2; }
warn() { echo "WARN: $*" >&2; }
error() { echo "ERROR: $*" >&2; }
debug() { ! is_boolean_yes "${BITNAMI_DEBUG-}" || echo "DEBUG: $*" >&2; }

is_boolean_yes() { [[ ${1-} =~ ^(1|[Yy][Ee][Ss]|[Tt][Rr][Uu][Ee])$ ]]; }

# retry_while <command> [attempts] [seconds between them]: despite its name, repeats the command until it succeeds.
retry_while() {
  local -a retry_words
  local retry_left=${2:-12}
  read -ra retry_words <<<"$1"
  until "${retry_words[@]}"; do
    ((--retry_left > 0)) || return 1
    sleep "${3:-5}"
  done
}

# replace_in_file <file> <pattern> <replacement> [false, for a basic regular expression]
# Writes to the same file, because it can be a mount point.
replace_in_file() {
  local text syntax=-Ee separator=$'\x1f'
  [ "${4:-true}" = true ] || syntax=-e
  text=$(sed "$syntax" "s$separator$2$separator$3${separator}g" "$1") && printf '%s\n' "$text" >"$1"
}
