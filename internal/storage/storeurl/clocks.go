package storeurl

import "fmt"

// ClocksParameter chooses the clocks that may end the lease of a job. PostgreSQL accepts any setting with a dot in its
// name, so the URL of an application's own pool can have it too.
const ClocksParameter = "leadership.clocks"

// MonotonicOnly reads a value of [ClocksParameter].
func MonotonicOnly(value string) (bool, error) {
	if value != "" && value != "wall" && value != "monotonic" {
		return false, fmt.Errorf("invalid %s %.40q in the store URL; use wall or monotonic", ClocksParameter, value)
	}
	return value == "monotonic", nil
}

// TakeClocks removes [ClocksParameter], and returns what [MonotonicOnly] says about it.
func (u *URL) TakeClocks() (monotonicOnly bool, err error) {
	defer u.Query.Del(ClocksParameter)
	return MonotonicOnly(u.Query.Get(ClocksParameter))
}
