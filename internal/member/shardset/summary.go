// Package shardset summarizes which shards of a set are declared, so that a worker need not list them. Nodes keep the
// summaries in a [Cache].
package shardset

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// Max is the largest number of shards in one set.
	Max = 10_000
	// LabelCount is the label of each shard that says how many there are.
	LabelCount = "shards"
	// PerRequest is how many shards with the longest name fit a request of 64 KiB, with room to spare.
	PerRequest = 500
	// maxCounts is enough to find the first conflict, because at most two values agree with a set: its count, and none.
	maxCounts = 3
	digits    = 4
)

// Of returns the shard of a key, counting from 0. Stored data depends on this mapping, so it must never change.
func Of(key string, count int) int {
	sum := sha256.Sum256([]byte(key))
	shard, _ := bits.Mul64(binary.BigEndian.Uint64(sum[:]), uint64(count))
	return int(shard)
}

// Scope returns the scope id of a shard.
func Scope(name string, shard int) string {
	return fmt.Sprintf("%s/%s/%0*d", core.KindShard, name, digits, shard)
}

// Labels returns the labels with which a shard is declared.
func Labels(count int, unlabelled bool) map[string]string {
	if unlabelled {
		return nil
	}
	return map[string]string{LabelCount: strconv.Itoa(count)}
}

// Split returns the set of a scope and the last segment of its id, or false if the scope is not a shard.
func Split(scope string) (name, shard string, ok bool) {
	rest, ok := strings.CutPrefix(scope, core.KindShard+"/")
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, "/")
}

// declared is a declared scope below the prefix of a set.
type declared struct {
	ID       string
	Label    string // the value of [LabelCount]
	ByMember bool   // a member has declared it, and neither the nodes' configuration nor an administrator
}

// Number returns the shard that a scope id names, or false if the id does not end in four digits.
func Number(scope string) (int, bool) {
	_, shard, _ := Split(scope)
	n, err := strconv.ParseUint(shard, 10, 16)
	return int(n), err == nil && len(shard) == digits
}

// StatedCount returns the count in a scope's label, or 0 if no worker can have given that label to that scope.
func StatedCount(scope, label string) int {
	shard, ok := Number(scope)
	if count, _ := strconv.Atoi(label); ok && shard < count && count <= Max && strconv.Itoa(count) == label {
		return count
	}
	return 0
}

// summarize describes the scopes of one set, which may be in any order.
func summarize(scopes []declared) *controlpb.ShardSummary {
	numbers := make([]uint32, 0, len(scopes))
	first, byMember := map[int]string{}, map[uint32]bool{} // by stated count; by shard
	for _, scope := range scopes {
		n, ok := Number(scope.ID)
		if !ok {
			continue
		}
		numbers, byMember[uint32(n)] = append(numbers, uint32(n)), scope.ByMember
		if count := StatedCount(scope.ID, scope.Label); first[count] == "" || scope.ID < first[count] {
			first[count] = scope.ID
		}
	}
	s := &controlpb.ShardSummary{Ranges: rangesOf(numbers)}
	counts := slices.SortedFunc(maps.Keys(first), func(a, b int) int { return strings.Compare(first[a], first[b]) })
	for _, count := range counts[:min(len(counts), maxCounts)] {
		s.Counts = append(s.Counts, &controlpb.ShardCount{Label: Labels(count, count == 0)[LabelCount], Scope: first[count]})
		s.Scopes = cmp.Or(s.Scopes, uint32(count))
	}
	if s.Scopes == 0 {
		s.Scopes = impliedCount(s.Ranges, byMember)
	}
	return s
}

// impliedCount returns the count of a set without labels. It leaves out the last scope if a member has added only that one.
func impliedCount(ranges []*controlpb.ShardRange, byMember map[uint32]bool) uint32 {
	n := extent(ranges)
	if n > 0 && byMember[n-1] && (n == 1 || !byMember[n-2]) {
		return n - 1
	}
	return n
}

// extent returns how far the numbers reach from 0. A range that is longer than the gap before it continues the set, because the
// gap is then taken for retired shards. Other ranges are strays.
func extent(ranges []*controlpb.ShardRange) (end uint32) {
	for _, r := range ranges {
		if r.Last+1-r.First > r.First-end {
			end = r.Last + 1
		}
	}
	return end
}

// Unlabelled reports whether no shard states the count.
func Unlabelled(s *controlpb.ShardSummary) bool {
	return !slices.ContainsFunc(s.GetCounts(), func(c *controlpb.ShardCount) bool { return c.GetLabel() != "" })
}

func rangesOf(numbers []uint32) (ranges []*controlpb.ShardRange) {
	slices.Sort(numbers)
	for i, n := range numbers {
		if i == 0 || n != numbers[i-1]+1 {
			ranges = append(ranges, &controlpb.ShardRange{First: n})
		}
		ranges[len(ranges)-1].Last = n
	}
	return ranges
}

// Missing returns the shards below count that are not declared, in ascending order.
func Missing(s *controlpb.ShardSummary, count int) (missing []int) {
	next := 0
	for _, r := range s.GetRanges() {
		for ; next < min(int(min(r.GetFirst(), Max)), count); next++ {
			missing = append(missing, next)
		}
		next = max(next, int(min(r.GetLast(), Max))+1)
	}
	for ; next < count; next++ {
		missing = append(missing, next)
	}
	return missing
}

// CheckLabel returns an error if a scope states another count, because a key would then have two owners.
func CheckLabel(scope, label string, count int) error {
	if stated := StatedCount(scope, label); stated != 0 && stated != count {
		return fmt.Errorf("shards: %s is one of %d shards, not of %d; use that count, or first stop all workers of the set and retire its shards", scope, stated, count)
	}
	return nil
}

// Check returns an error if the set has another count. unlabelled means that the caller has found the set without labels
// and with its own count before, so a smaller set has only lost shards. Labels decide first, then live workers, and only then
// the numbers of the declared shards.
func Check(s *controlpb.ShardSummary, name string, count int, unlabelled bool) error {
	for _, c := range s.GetCounts() {
		if err := CheckLabel(c.GetScope(), c.GetLabel(), count); err != nil {
			return err
		}
	}
	if len(s.GetWorkers()) > 0 {
		return checkWorkers(s, name, count)
	}
	if Unlabelled(s) && int(extent(s.GetRanges())) == count {
		return nil // also if a member has added the last scope, as a worker does after that shard was retired
	}
	switch has := int(s.GetScopes()); {
	case unlabelled && has > count:
		return fmt.Errorf("shards: %s now has %d shards, not %d; use that count, or retire the scopes from %s on", name, has, count, Scope(name, count))
	case !unlabelled && has != 0 && has != count:
		return fmt.Errorf("shards: %s lacks the label %s=%d, and the declared shards are not exactly %s to %s; the set has %d shards, not %d, so "+
			"correct the count or the nodes' configuration, and retire the other shards",
			Scope(name, has-1), LabelCount, count, Scope(name, 0), Scope(name, count-1), has, count)
	}
	return nil
}
