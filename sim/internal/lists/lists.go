// Package lists holds the searches of slices that the simulator's parts share.
package lists

import "slices"

// First returns the first such item, or the zero value.
func First[T any](items []T, such func(T) bool) (found T) {
	if i := slices.IndexFunc(items, such); i >= 0 {
		return items[i]
	}
	return found
}

// Where returns such items in a new slice, which is nil if there are none.
func Where[T any](items []T, such func(T) bool) (found []T) {
	for _, item := range items {
		if such(item) {
			found = append(found, item)
		}
	}
	return found
}

// Count counts such items.
func Count[T any](items []T, such func(T) bool) int { return len(Where(items, such)) }
