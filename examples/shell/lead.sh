#!/bin/sh
# lead.sh SCOPE COMMAND...: runs COMMAND once a second while this member leads SCOPE.
# COMMAND must be short, and must send LEADERSHIP_FENCE with every write.
#
# Set NODES to the nodes' https://host:port addresses, separated by spaces. Set MEMBER to the member id, and TLS to the
# directory of the certificates. With `make run`, these are https://127.0.0.1:7411, member-1 and .dev/tls.
#
# When the lease ends, timeout kills COMMAND, but processes that it detached can survive. Only the fencing token protects
# against those. `omnirelay run` supervises commands more strictly.
set -u
scope=$1 && shift
ttl=30 session=0 until=0 due=0 fence=

# Prints milliseconds, from a clock that includes suspended time.
clock() { awk '{ printf "%.0f\n", $1 * 1000 }' /proc/uptime; }

# post PATH BODY: tries each node until one answers.
post() {
  for node in $NODES; do
    answer=$(curl -sS --max-time 3 --cacert "$TLS/ca.pem" --cert "$TLS/member.pem" --key "$TLS/member-key.pem" \
      -H 'Content-Type: application/json' -w '\n%{http_code}' -d "$2" "$node/control/$1")
    status=$(echo "$answer" | tail -n 1)
    case $status in
    200) return 0 ;;
    429 | 5?? | 000) ;; # try the next node
    *) echo "$answer" >&2 && return 1 ;;
    esac
  done
  return 1
}

# field NAME: prints the first field of that name in the answer.
field() { echo "$answer" | grep -o "\"$1\":[^,}]*" | head -n 1 | cut -d : -f 2 | tr -d '"'; }

open_session() {
  id=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n') # shared by all retries
  post sessions "{\"requestId\":\"$id\",\"memberId\":\"$MEMBER\",\"ttl\":\"${ttl}s\",\"replaces\":$session,
    \"stands\":[{\"selector\":{\"kind\":\"custom\",\"id\":\"$scope\"}}]}" || return 1
  session=$(field session) cursor=$(field revision) number=0 until=0 due=0 fence=
}

renew() {
  number=$((number + 1)) sent=$(clock) # read the clock before the call
  if ! post "sessions/$session/keepalive" "{\"number\":$number,\"cursor\":$cursor}"; then
    [ "$status" = 410 ] && until=1 # the session has ended
    return 1
  fi
  until=$((sent + ttl * 990)) due=$((sent + ttl * 200)) # the lease is the TTL minus 1%
  cursor=$(field revision) fence=$(field fenceToken)
}

finish() {
  trap - EXIT
  [ "$session" = 0 ] || post "sessions/$session/close" '{}'
  exit 0
}
trap finish EXIT INT TERM

while :; do
  if [ "$session" = 0 ] || { [ "$until" != 0 ] && [ "$(clock)" -ge "$until" ]; }; then
    open_session || { sleep 1 && continue; }
  fi
  if [ "$(clock)" -ge "$due" ]; then
    renew
    case $answer in *'"handOver"'*) # COMMAND is not running here, so resigning is safe
      post "sessions/$session/resign" "{\"givenUp\":[{\"scope\":\"$scope\",\"fenceToken\":$fence}]}" && fence= ;;
    esac
  fi
  left=$(((until - $(clock)) / 1000))
  if [ -n "$fence" ] && [ "$left" -ge 1 ]; then
    LEADERSHIP_SCOPE=$scope LEADERSHIP_FENCE=$fence timeout -s KILL "$left" "$@"
  fi
  sleep 1
done
