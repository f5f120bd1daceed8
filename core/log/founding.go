package log

// FoundingTerm is the term of the founding mark. Nobody ever votes in it.
const FoundingTerm = 1

// FoundingStage is what a replica's disk holds: nothing, the founding mark, or a log.
type FoundingStage int32

const (
	FoundingNew FoundingStage = iota + 1
	FoundingMarked
	FoundingOver
)

// Founding is a question or an answer of replicas that found a log.
type Founding struct {
	// Life identifies the life of the replica that asks; an answer repeats it.
	Life   uint64
	Answer bool
	Stage  FoundingStage // the sender's
	// An answer also says what the asking replica's disk is known to have held: a term, and a
	// committed entry. 0 means that nothing is known.
	Term, Index uint64
}

// Founding returns how far the founding of the raft log has come.
func (b *Boot) Founding() FoundingStage {
	switch {
	case b.HardState == nil:
		return FoundingNew
	case b.Snapshot == nil && len(b.Entries) == 0 && b.HardState.GetTerm() == FoundingTerm:
		return FoundingMarked
	}
	return FoundingOver
}
