#!/usr/bin/env bash
# Shows the calls of a member: it opens a session, leads a scope, and resigns. It keeps no lease, so start from lead.sh
# for real work. It needs curl and jq. Run it from the root of the repository while `make run` is running.
set -euo pipefail
cluster=${OMNIRELAY_CLUSTER:-.dev/cluster.json}
node=$(jq -r '.nodes[0].http' "$cluster")

call() { # call CLIENT PATH CURL-ARGUMENTS...: uses that client's certificate
  local client=$1 path=$2
  shift 2
  curl -sS --fail-with-body --max-time 10 --retry 3 --cacert "$(jq -r .ca "$cluster")" \
    --cert "$(jq -r ".clients.$client.cert" "$cluster")" --key "$(jq -r ".clients.$client.key" "$cluster")" "$node$path" "$@"
}
post() { # post CLIENT PATH JSON: curl's retries reuse the idempotency key
  call "$1" "$2" -H 'Content-Type: application/json' -H "Idempotency-Key: $RANDOM-$RANDOM-$RANDOM" -d "$3"
}

# Open a session that campaigns for a scope, and renew it until it is elected. Its TTL must outlast the rest of this script.
session=$(post member /control/sessions '{"memberId": "member-1", "ttl": "120s",
  "stands": [{"selector": {"kind": "custom", "id": "nightly-report"}}]}' | jq .session)
number=0 fence=null
while [ "$fence" = null ]; do
  number=$((number + 1))
  fence=$(post member "/control/sessions/$session/keepalive" "{\"number\": $number}" |
    jq '[.view.grants[]?.token | select(.scope == "nightly-report")][0].fenceToken')
done
echo "leading under fence $fence"
call read '/control/leaders?scope=nightly-report&linearizable=true' | jq -e '.tokens[0].leaderId == "member-1"'

# Resign and close the session, which leaves the scope without a leader.
post member "/control/sessions/$session/resign" "{\"givenUp\": [{\"scope\": \"nightly-report\", \"fenceToken\": $fence}]}"
post member "/control/sessions/$session/close" '{}'
call read '/control/leaders?scope=nightly-report&linearizable=true' | jq -e '.tokens == []'
