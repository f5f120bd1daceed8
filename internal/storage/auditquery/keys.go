package auditquery

import (
	"hash/crc32"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
)

// An index lists the keys of each block of records, so that a search reads only the blocks that may match. Keys are
// stored in files, so the way in which they are computed must never change.

// Each field is the seed of its keys.
const (
	scopeField uint32 = iota
	memberField
	correlationField
	resultField
)

// indexedPrefixes is how many leading segments of a scope id get a key. A longer pattern uses the last of those keys.
const indexedPrefixes = 3

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// extend returns the key of a longer text.
func extend(key uint32, text string) uint32 { return crc32.Update(key, castagnoli, []byte(text)) }

// AppendKeys appends the keys of a record's scope and its prefixes, member, process, correlation id and result of a run.
func AppendKeys(to []uint32, r *core.Record) []uint32 {
	if r.Scope != "" {
		to = append(appendPrefixKeys(to, r.Scope), extend(scopeField, r.Scope))
	}
	if r.MemberId != "" {
		member := extend(memberField, r.MemberId)
		if to = append(to, member); HasOnlySession(r) {
			to = append(to, processKey(member, ""))
		} else if process := core.ProcessOf(r); process != "" {
			to = append(to, processKey(member, process))
		}
	}
	if r.CorrelationId != "" {
		to = append(to, extend(correlationField, r.CorrelationId))
	}
	if result := core.DetailsOf(r).Run.Result; result != "" {
		to = append(to, extend(resultField, result))
	}
	return to
}

func processKey(member uint32, process string) uint32 { return extend(member, "/"+process) }

// appendPrefixKeys appends the keys of shard/ and shard/orders/ for shard/orders/07 or shard/orders/*.
func appendPrefixKeys(to []uint32, id string) []uint32 {
	text, key := []byte(id), scopeField
	for range indexedPrefixes {
		n := slices.Index(text, '/') + 1
		if n == 0 {
			break
		}
		key = crc32.Update(key, castagnoli, text[:n])
		to, text = append(to, key), text[n:]
	}
	return to
}

// Keys are the keys that a block needs to match a query.
type Keys struct {
	exact   []uint32 // it needs all of these
	prefix  []uint32 // and of these
	process []uint32 // and one of these, if there are any
	results []uint32 // likewise
}

// Keys returns the keys of q.
func (q *Query) Keys() (k Keys) {
	if strings.HasSuffix(q.Scope, "*") {
		k.prefix = appendPrefixKeys(nil, q.Scope)
	} else if q.Scope != "" {
		k.exact = append(k.exact, extend(scopeField, q.Scope))
	}
	if q.Member != "" {
		member := extend(memberField, q.Member)
		if k.exact = append(k.exact, member); q.Process != "" {
			k.process = []uint32{processKey(member, q.Process), processKey(member, "")}
		}
	}
	if q.CorrelationID != "" {
		k.exact = append(k.exact, extend(correlationField, q.CorrelationID))
	}
	for _, result := range q.RunResults {
		k.results = append(k.results, extend(resultField, result))
	}
	return k
}

// MayMatch reports whether a block has to be read. The function has says whether the block lists a key.
func (k *Keys) MayMatch(has func(key uint32) bool) bool {
	return k.MayMatchExactly(has) && hasAll(k.prefix, has) && hasOne(k.process, has) && hasOne(k.results, has)
}

// MayMatchExactly is [Keys.MayMatch] for a block that lists no keys of prefixes, processes and results.
func (k *Keys) MayMatchExactly(has func(key uint32) bool) bool { return hasAll(k.exact, has) }

func hasAll(keys []uint32, has func(key uint32) bool) bool {
	return !slices.ContainsFunc(keys, func(key uint32) bool { return !has(key) })
}

// hasOne is true without keys.
func hasOne(keys []uint32, has func(key uint32) bool) bool {
	return keys == nil || slices.ContainsFunc(keys, has)
}
