package kernel

// event is something that happens at an instant.
type event struct {
	at    int64
	order uint64
	run   func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.order < o.order }

// eventHeap is a binary heap with the earliest event first. Unlike container/heap it does not allocate for
// each event.
type eventHeap []event

func (h *eventHeap) push(e event) {
	*h = append(*h, e)
	all, i := *h, len(*h)-1
	for ; i > 0 && e.before(&all[(i-1)/2]); i = (i - 1) / 2 {
		all[i] = all[(i-1)/2]
	}
	all[i] = e
}

func (h *eventHeap) pop() event {
	n := len(*h) - 1
	first, last := (*h)[0], (*h)[n]
	(*h)[n] = event{}
	*h = (*h)[:n]
	all, i := *h, 0
	for child := 1; child < n; i, child = child, 2*child+1 {
		if child+1 < n && all[child+1].before(&all[child]) {
			child++
		}
		if !all[child].before(&last) {
			break
		}
		all[i] = all[child]
	}
	if n > 0 {
		all[i] = last
	}
	return first
}
