# The command that TestFaults gives to omnirelay run. player.go describes the output.
# usage: bash work.bash ID SECONDS FAIL
id=$1 LC_ALL=C
report() { echo "$id $EPOCHREALTIME $*"; }
trap 'report ended stopped; exit 7' TERM
report began
sleep "$2" &
wait $! || kill $$
if "$3"; then
  report ended failed
  exit 7
fi
report ended succeeded
