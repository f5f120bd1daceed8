#!/usr/bin/env bash
# .ci/run and ci/full source this file, declare their steps, and pass their arguments to run_steps.
# A run also fails if a test leaves a process behind, and kills that process.

# Every process of this run inherits the mark, also one that left its session.
mark=$$-$(date +%s%N)
export LEADERSHIP_CI_RUN=$mark

# This script is not listed, because it set the mark after it had started.
left_behind() (
  unset LEADERSHIP_CI_RUN
  grep -lszxF "LEADERSHIP_CI_RUN=$mark" /proc/[0-9]*/environ | cut -d / -f 3 || true
)

kill_left_behind() {
  local deadline left pid
  # A process that has been told to stop gets a moment to do so.
  deadline=$((SECONDS + 10))
  left=$(left_behind)
  while [ -n "$left" ] && [ $SECONDS -lt $deadline ]; do
    sleep 0.5
    left=$(left_behind)
  done

  for pid in $left; do
    echo "ci: process $pid was left behind: $(tr '\0' ' ' <"/proc/$pid/cmdline" 2>/dev/null || true)" >&2
    kill -KILL "$pid" 2>/dev/null || true
    [ $status -ne 0 ] || status=1
  done
}

names=() status=0 lanes=0
declare -A commands # of each step, one on a line
declare -A lane_of  # each step; 0 is before the first lane
declare -A budgets  # of some steps, in seconds of CPU time
niceness=(0)        # of each lane

# step NAME COMMAND... declares a step.
step() {
  names+=("$1")
  commands[$1]=$(printf '%s\n' "${@:2}")
  lane_of[$1]=$lanes
}

# budget NAME=SECONDS... says how much CPU time steps should take. The summary marks a step that took more, but the run
# passes, because the machine may be slow or its caches empty.
budget() {
  local pair
  for pair; do budgets[${pair%=*}]=${pair#*=}; done
}

# lane [NICENESS] begins a sequence of steps. The steps before the first lane run alone, and then all lanes run side by side.
# A lane that only computes gets a niceness, so that it yields to the tests that hold real leases.
lane() { niceness[++lanes]=${1:-0}; }

# describe_time STEP ELAPSED USER SYSTEM
describe_time() {
  local cpu=$(($3 + $4)) budget=${budgets[$1]:-} over=
  [ $cpu -le "${budget:-$cpu}" ] || over=', OVER BUDGET'
  echo "$2 s, CPU $cpu s${budget:+ of $budget s}$over"
}

# Later commands run even after a failure, so that one run shows every failure.
run_step() {
  local lines command code=0 TIMEFORMAT='%0R %0U %0S' took
  mapfile -t lines <<<"${commands[$1]}"
  {
    time for command in "${lines[@]}"; do
      echo "-- $1: $command"
      ci/session -n "$2" bash -euo pipefail -c "$command" 2>&1 || {
        code=$?
        echo "== $1: FAILED with exit code $code: $command"
      }
      [ ! -e "$work/interrupted" ] || exit 130
    done
  } 2>"$work/$1.time"
  head -n -1 "$work/$1.time"
  took=$(describe_time "$1" $(tail -1 "$work/$1.time"))
  echo "$code $took" >"$work/$1.result"
  echo "== $1: $took"
}

# run_lane LANE STEP... runs those of the steps that are in the lane, and prints the output of each in one piece.
run_lane() {
  local name
  for name in "${@:2}"; do
    [ "${lane_of[$name]}" = "$1" ] || continue
    echo "-- $name: started; until it ends, its output is in $work/$name.log"
    run_step "$name" "${niceness[$1]}" >"$work/$name.log"
    flock "$work" cat "$work/$name.log"
  done
}

# Temporary files go to memory if it has room. On a disk that the linker keeps busy, one fsync can outlast a lease.
choose_tmpdir() {
  local options free
  [ -z "${TMPDIR:-}" ] || return 0
  read -r options free < <(findmnt -nbo OPTIONS,AVAIL /dev/shm | tail -1) || return 0
  if [[ $options != *noexec* && $free -ge $((12 << 30)) ]]; then export TMPDIR=/dev/shm; fi
}

interrupt() {
  touch "$work/interrupted"
  kill -TERM $(left_behind) 2>/dev/null || true
  wait
  exit 130
}

summarize() {
  local name code took result failed=()
  echo "== summary"
  for name; do
    code=1 took='did not finish' result=ok
    [ ! -e "$work/$name.result" ] || read -r code took <"$work/$name.result"
    [ "$code" -eq 0 ] || status=$code result=FAILED failed+=("$name")
    printf '%-10s %-6s %s\n' "$name" $result "$took"
  done
  [ ${#failed[@]} -eq 0 ] || echo "== to repeat the failed steps: $0 ${failed[*]}"
  echo "== $0: exit code $status after $SECONDS s"
}

run_steps() {
  local name number used=()
  if [ "$*" = --list ]; then
    for name in "${names[@]}"; do sed "s/^/$(printf '%-10s ' "$name")/" <<<"${commands[$name]}"; done
    return
  fi
  for name; do
    if [ -z "$name" ] || [ -z "${commands[$name]:-}" ]; then
      echo "$0: unknown step '$name'; use --list, or any of: ${names[*]}" >&2
      exit 64
    fi
  done
  [ $# -gt 0 ] || set -- "${names[@]}"
  # Without paths in compiled packages, all clones and the release builds share one build cache.
  # GOFLAGS also reaches the builds that tests and scripts start.
  GOFLAGS="$(go env GOFLAGS) -trimpath \"-toolexec='$PWD/ci/toolexec'\""
  export GOFLAGS
  choose_tmpdir
  work=$(mktemp -d)
  export LEADERSHIP_TEST_POSTGRES_TEMPLATES=$work
  trap 'rm -rf "$work"' EXIT
  trap interrupt INT TERM

  for name; do [ "${lane_of[$name]}" = 0 ] || used[${lane_of[$name]}]=1; done
  [ ${#used[@]} -gt 1 ] || used=() # a single lane prints its output as it comes
  # The shell runs a trap during wait, but not during a command in the foreground.
  for name; do [ -n "${used[${lane_of[$name]}]:-}" ] || { run_step "$name" 0 & wait $!; }; done
  for number in "${!used[@]}"; do run_lane "$number" "$@" & done
  wait
  kill_left_behind
  summarize "$@"
  exit $status
}

# steps_covering reads paths, and prints the steps that ci/covers.txt names for them, in the order of their declaration.
steps_covering() {
  awk -v steps="${names[*]}" '
    NR == FNR { if (!/^#/) for (i = 2; i <= NF; i++) covers[$1, $i]; next }
    NF {
      known = 0
      for (pair in covers) {
        split(pair, part, SUBSEP)
        if (part[2] == "*") chosen[part[1]]
        else if (index($0, part[2]) == 1) { chosen[part[1]]; known = 1 }
      }
      if (!known) all = 1
    }
    END { n = split(steps, name, " "); for (i = 1; i <= n; i++) if (all || name[i] in chosen) print name[i] }
  ' ci/covers.txt -
}

# run_changed [COMMIT] [--list] runs or names the steps that cover the changes since a commit, including uncommitted ones.
run_changed() {
  local list= commits=() argument base chosen
  for argument; do
    if [ "$argument" = --list ]; then list=1; else commits+=("$argument"); fi
  done
  [ ${#commits[@]} -gt 0 ] || commits=('@{upstream}')
  if ! base=$(git merge-base --end-of-options "${commits[*]}" HEAD 2>/dev/null); then
    echo "$0: cannot compare with '${commits[*]}'; name the commit before your changes, as in --changed HEAD~3" >&2
    exit 64
  fi
  chosen=$({ git diff --name-only --no-renames "$base" && git ls-files --others --exclude-standard; } | steps_covering)
  echo "== steps for the changes since ${base::8}:" ${chosen:-none}
  [[ -n $chosen && -z $list ]] || exit 0
  run_steps $chosen
}
