package log

// Doubt says why a copy of the registry must not be relied on. The zero value means that it may be.
type Doubt struct {
	Code DoubtCode
	Text string // for people; programs must not read it
}

// DoubtCode identifies a kind of [Doubt]. The API reports it, so a released code keeps its name and meaning.
type DoubtCode string

// The codes of doubts.
const (
	NoRegistrar        DoubtCode = "no-registrar"
	LogDamaged         DoubtCode = "log-damaged"          // see [Damage]
	AwaitsRaise        DoubtCode = "awaits-raise"         // the registry's protocol is older than this release serves
	BootstrapHeld      DoubtCode = "bootstrap-held"       // no log exists, and [Config.BootstrapHold] prevents a new one
	StoreFails         DoubtCode = "store-fails"          // the external store does not answer, or is being read again
	StoreRefusesWrites DoubtCode = "store-refuses-writes" // it may still answer reads
	StoreUntrusted     DoubtCode = "store-untrusted"      // it answers, but its log is missing, closed, or may have lost writes
	OtherDoubt         DoubtCode = "other"
)

// Because returns a doubt with this code.
func (c DoubtCode) Because(text string) Doubt { return Doubt{c, text} }

// BlamesStore reports whether the external store is the cause.
func (c DoubtCode) BlamesStore() bool {
	return c == StoreFails || c == StoreRefusesWrites || c == StoreUntrusted
}

// Exists reports whether there is a doubt.
func (d Doubt) Exists() bool { return d.Code != "" }

// WritesRefused returns the doubt for a store that has refused a write with an error.
func WritesRefused(refusal string) Doubt {
	return StoreRefusesWrites.Because("the store does not accept writes: " + refusal)
}
