package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
)

// Marks keeps the highest admitted fence of each scope where it outlives the
// process. It belongs to one Guard: who shares it among processes must check the
// fence in the transaction of the effect instead, see sqlfence and redisfence.
type Marks interface {
	// Load returns all marks kept, at most core.MaxGuardScopes.
	Load(ctx context.Context) (map[string]uint64, error)
	// Save returns when all of marks are durable. It lowers none that is kept.
	Save(ctx context.Context, marks map[string]uint64) error
}

// Verifier says what a signed token claims, or why it is not what the registry
// signed. A *NotReadyError says that it cannot tell now; any other error that the
// token is refused. Safe for concurrent use.
type Verifier func(ctx context.Context, token string) (Authority, error)

// Options settle a Guard. At least one of Marks and Registry is needed: without both
// the resource would forget with its process whom it must refuse.
type Options struct {
	// Marks keeps the marks: each is durable before the first action under it begins.
	Marks Marks
	// Registry is asked by New who leads. With Marks too the higher counts.
	Registry Registry
	// Verifier makes signed tokens the only authority of calls that arrive through
	// interceptors and Handler. Without one whoever may call this resource can
	// name a huge fence and so lock out every leader that comes.
	Verifier Verifier
	// Patience is how long an action waits for those of overtaken leaders to end,
	// once they were told to. 0: 5 s.
	Patience time.Duration
	// Logger is told when marks cannot be saved. nil: nobody.
	Logger *slog.Logger
}

const (
	defaultPatience = 5 * time.Second
	saveTimeout     = 5 * time.Second
	saveRetry       = 250 * time.Millisecond // the pause after a failure: a broken store is not asked by every call
	comeBack        = time.Second            // the hint of a NotReadyError
)

// Guard admits the actions of a scope's leaders in the order of their fences: one
// under a higher fence begins only when those under lower ones have ended, and
// after that none under a lower one begins. Safe for concurrent use.
type Guard struct {
	o      Options
	saving chan struct{} // holds one while marks are saved

	mu      sync.Mutex
	marks   *core.Guard
	floor   uint64           // what a scope without a mark requires
	gates   map[string]*gate // scopes with actions under way
	saved   map[string]uint64
	unsaved map[string]uint64 // wait for the next Save
	failed  error             // of the last Save; nil: it succeeded
	retry   time.Time         // when the next may begin after a failure
}

// New returns a guard that starts from the marks kept and from what the registry says,
// which it asks for within ctx.
func New(ctx context.Context, o Options) (*Guard, error) {
	if o.Marks == nil && o.Registry == nil {
		return nil, errors.New("fence: Marks and Registry are both missing: name where the marks are kept, or who can be asked for them")
	}
	o.Patience = cmp.Or(o.Patience, defaultPatience)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	g := &Guard{o: o, saving: make(chan struct{}, 1), gates: map[string]*gate{}, saved: map[string]uint64{}, unsaved: map[string]uint64{}}
	if o.Marks != nil {
		kept, err := o.Marks.Load(ctx)
		if err := cmp.Or(err, checkAll(kept)); err != nil {
			return nil, fmt.Errorf("fence: the marks cannot be loaded: %w", err)
		}
		maps.Copy(g.saved, kept)
	}
	marks := maps.Clone(g.saved)
	if o.Registry != nil {
		led, last, err := leaders(ctx, o.Registry)
		if err := cmp.Or(err, checkAll(led)); err != nil {
			return nil, fmt.Errorf("fence: the registry was asked who leads: %w", err)
		}
		// Of a scope that nobody leads, every fence given so far is over.
		g.floor = last + 1
		for scope, fence := range marks {
			if led[scope] == 0 {
				marks[scope] = max(fence, g.floor)
			}
		}
		for scope, fence := range led {
			marks[scope] = max(marks[scope], fence)
		}
	}
	g.marks = core.NewGuard(marks)
	return g, nil
}

func checkAll(marks map[string]uint64) error {
	if len(marks) > core.MaxGuardScopes {
		return fmt.Errorf("there are %d; a guard takes at most %d", len(marks), core.MaxGuardScopes)
	}
	for scope, fence := range marks {
		if err := Check(scope, fence); err != nil {
			return fmt.Errorf("that of %q: %w", scope, err)
		}
	}
	return nil
}

// Check refuses, as a *core.Error, what is no scope or no fence.
func Check(scope string, fence uint64) error {
	if fence == 0 || fence > MaxFence {
		return core.Invalid("fence", "%d; want 1 to %d", fence, MaxFence)
	}
	return core.ParseScopeID(scope)
}

// Admit is an action that takes no time: it says whether the fence is in force now.
// What is done after it returned may come after an action of a higher fence; for that
// see Do, whose errors it has.
func (g *Guard) Admit(ctx context.Context, scope string, fence uint64) error {
	return g.admit(ctx, scope, fence, func() {})
}

// Do runs effect as an action of the scope's leader under fence. Its context ends
// as soon as the leader is overtaken, with a *core.StaleError as its cause, and the
// successor waits until effect has returned: so effect must heed its context, and
// nothing that it began may go on when it returns. An effect that failed after it was
// overtaken is reported as a *core.StaleError.
//
// Other errors: a *core.StaleError when the fence was overtaken before; a *NotReadyError
// when the mark cannot be saved, or an overtaken action does not end; a *core.Error when
// scope or fence are malformed or too many scopes are known; that of ctx.
func (g *Guard) Do(ctx context.Context, scope string, fence uint64, effect func(ctx context.Context) error) error {
	a, err := g.begin(ctx, scope, fence)
	if err != nil {
		return err
	}
	defer a.end()
	return a.outcome(effect(a.ctx))
}

// Observe raises the mark of a scope: the registry gave it this fence, or ended the
// leadership under the one below. Actions under lower fences are told to stop. It
// waits for nothing.
func (g *Guard) Observe(scope string, fence uint64) error {
	if err := Check(scope, fence); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if fence < g.required(scope) {
		return nil
	}
	return g.raise(scope, fence)
}

// raise lifts the mark in memory, and tells who is overtaken by it.
func (g *Guard) raise(scope string, fence uint64) error {
	err := g.marks.Admit(scope, fence)
	if gate := g.gates[scope]; gate != nil && err == nil {
		gate.overtake(scope, fence)
	}
	return err
}

// Mark is the lowest fence that would be admitted for the scope, 0 for any.
func (g *Guard) Mark(scope string) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.required(scope)
}

func (g *Guard) required(scope string) uint64 {
	if mark := g.marks.Mark(scope); mark != 0 {
		return mark
	}
	return g.floor
}
