package access

import (
	"container/list"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxCallers is how many callers a Limiter keeps apart at the same time.
const maxCallers = 16_384

// Bounds of answers that their callers have not read yet, in bytes.
const (
	MaxUnread    = 32 << 20  // of one caller
	maxAllUnread = 256 << 20 // of all together
	// MinUnread is the size from which an answer is counted.
	MinUnread = 4 << 10
)

// Limits bound what one caller may take. The first four are at least 1.
type Limits struct {
	RequestsPerSecond int // in the long run
	Burst             int // at once
	StreamsPerCaller  int // open at the same time
	SessionsPerMember int // attached at the same time

	// MemberFactor multiplies the first three for a member, because all its processes are one caller. 0 counts as 1.
	MemberFactor int
	// MemberRequestsPerSecond is the rate of a member instead, unless it is 0.
	MemberRequestsPerSecond int
	Quotas                  Quotas
	// ReaderFactor multiplies Burst and StreamsPerCaller for an authenticated caller that is not a member. 0 counts as 1.
	ReaderFactor int
}

// Quotas are limits that the service enforces itself. A [Limiter] holds them so that a reload changes all limits in one
// place. If all are zero, the service uses its options.
type Quotas struct {
	Sessions, Scopes int // of one member, in the whole cluster
	EventStreams     int // of this node, for each API
	// SpareEventStreams is room beyond EventStreams. A caller gets a part only while it holds fewer streams than are free.
	SpareEventStreams int
}

// Limiter counts what callers take. What it remembers is bounded whoever calls: of
// more than maxCallers the one that has been idle longest is forgotten, and starts
// anew when it comes back. Safe for concurrent use.
type Limiter struct {
	limits Limits
	most   int
	now    func() time.Time

	mu       sync.Mutex
	accounts map[[sha256.Size]byte]*account
	idle     *list.List // of accounts without a stream, the last used in front
	sessions map[string]int
	unread   map[[sha256.Size]byte]int  // bytes, of callers that have any
	all      int                        // bytes, of all
	reached  map[string]*refusals       // by setting
	accepted map[[sha256.Size]byte]bool // digests of tokens; see [Gate.Admit]
}

// account is one caller's.
type account struct {
	key     [sha256.Size]byte
	bucket  *rate.Limiter
	class   class
	streams int
	place   *list.Element // in idle; nil while there are streams
}

// class decides which limits apply to an account.
type class int

const (
	classSource class = iota // calls without a valid credential
	classReader
	classMember
)

func classOf(c Caller) class {
	switch {
	case c.Member != "":
		return classMember
	case c.Role != "" && !c.Anonymous:
		return classReader
	}
	return classSource
}

// NewLimiter refuses limits below 1.
func NewLimiter(l Limits) (*Limiter, error) {
	if min(l.RequestsPerSecond, l.Burst, l.StreamsPerCaller, l.SessionsPerMember) < 1 {
		return nil, fmt.Errorf("access: invalid limits %+v; each must be at least 1", l)
	}
	return &Limiter{limits: l, most: maxCallers, now: time.Now, idle: list.New(), reached: map[string]*refusals{}, accepted: map[[sha256.Size]byte]bool{},
		accounts: map[[sha256.Size]byte]*account{}, sessions: map[string]int{}, unread: map[[sha256.Size]byte]int{}}, nil
}

// Set changes the limits. What was taken before counts on.
func (l *Limiter) Set(limits Limits) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.limits != limits {
		clear(l.reached)
	}
	l.limits = limits
	for _, a := range l.accounts {
		l.scale(a)
	}
}

func (l *Limiter) scale(a *account) {
	perSecond, _ := l.rate(a)
	a.bucket.SetLimitAt(l.now(), rate.Limit(perSecond))
	a.bucket.SetBurstAt(l.now(), l.limits.Burst*l.factor(a))
}

// factor multiplies the burst and the streams of an account.
func (l *Limiter) factor(a *account) int {
	switch a.class {
	case classMember:
		return max(l.limits.MemberFactor, 1)
	case classReader:
		return max(l.limits.ReaderFactor, 1)
	default:
		return 1
	}
}

// rate returns the sustained rate of an account, and the setting that decides it.
func (l *Limiter) rate(a *account) (perSecond int, setting string) {
	if a.class != classMember {
		return l.limits.RequestsPerSecond, rateSetting
	}
	if l.limits.MemberRequestsPerSecond > 0 {
		return l.limits.MemberRequestsPerSecond, memberRateSetting
	}
	return l.limits.RequestsPerSecond * l.factor(a), rateSetting
}

// Quotas returns the active quotas. A nil Limiter has none.
func (l *Limiter) Quotas() Quotas {
	if l == nil {
		return Quotas{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limits.Quotas
}

// Request counts one request of the caller. *Exceeded: it comes too soon.
func (l *Limiter) Request(c Caller) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, err := l.account(c)
	if err != nil {
		return err
	}
	now := l.now()
	if a.bucket.AllowN(now, 1) {
		return nil
	}
	_, setting := l.rate(a)
	l.refuse(setting, c)
	return l.tooMany(a, now)
}

// spent reports, without counting, whether the account of key would refuse.
func (l *Limiter) spent(key string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, known := l.accounts[digest(key)]
	now := l.now()
	if !known || a.bucket.TokensAt(now) >= 1 {
		return nil
	}
	return l.tooMany(a, now)
}

func (l *Limiter) tooMany(a *account, now time.Time) error {
	missing := 1 - a.bucket.TokensAt(now)
	wait := time.Duration(missing / float64(a.bucket.Limit()) * float64(time.Second))
	perSecond, setting := l.rate(a)
	return &Exceeded{What: "requests per second from one caller (" + setting + ")", Limit: perSecond, RetryAfter: max(wait, time.Millisecond)}
}

// Stream counts a stream of the caller until release is called; again does nothing.
func (l *Limiter) Stream(c Caller) (release func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, err := l.account(c)
	if err != nil {
		return nil, err
	}
	if most := l.limits.StreamsPerCaller * l.factor(a); a.streams >= most {
		l.refuse("limits.streamsPerCaller", c)
		return nil, &Exceeded{What: "streams from one caller (limits.streamsPerCaller)", Limit: most, RetryAfter: time.Second}
	}
	if a.streams++; a.place != nil {
		l.idle.Remove(a.place)
		a.place = nil
	}
	return l.once(func() {
		if a.streams--; a.streams == 0 {
			a.place = l.idle.PushFront(a)
		}
	}), nil
}

// Session counts a session of a member until release is called; again does nothing.
func (l *Limiter) Session(member string) (release func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sessions[member] >= l.limits.SessionsPerMember {
		return nil, &Exceeded{What: "sessions of one member (limits.sessionsPerMember)", Limit: l.limits.SessionsPerMember, RetryAfter: time.Second}
	}
	if len(l.sessions) >= l.most && l.sessions[member] == 0 {
		return nil, &Exceeded{What: "members with sessions", Limit: l.most, RetryAfter: time.Second}
	}
	l.sessions[member]++
	return l.once(func() {
		if l.sessions[member]--; l.sessions[member] == 0 {
			delete(l.sessions, member)
		}
	}), nil
}

// Answer counts an answer of this size as unread until release is called; again does
// nothing. A caller who asks on and reads nothing is refused in time.
func (l *Limiter) Answer(c Caller, size int) (release func(), err error) {
	if size < MinUnread {
		return func() {}, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	key := digest(c.Key)
	if own := l.unread[key]; own > 0 && own+size > MaxUnread { // one answer always finds room
		return nil, &Exceeded{What: "unread response bytes for one caller", Limit: MaxUnread, RetryAfter: time.Second}
	}
	if l.all > 0 && l.all+size > maxAllUnread {
		return nil, &Exceeded{What: "unread response bytes on this node", Limit: maxAllUnread, RetryAfter: time.Second}
	}
	l.unread[key] += size
	l.all += size
	return l.once(func() {
		l.all -= size
		if l.unread[key] -= size; l.unread[key] == 0 {
			delete(l.unread, key)
		}
	}), nil
}

// once returns a function that gives something back the first time it is called.
func (l *Limiter) once(give func()) func() {
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		give()
	})
}

// account finds or makes the caller's account and marks it used. l.mu is held.
func (l *Limiter) account(c Caller) (*account, error) {
	id, class := digest(c.Key), classOf(c)
	a, known := l.accounts[id]
	switch {
	case known && a.place != nil:
		l.idle.MoveToFront(a.place)
	case known:
	case len(l.accounts) >= l.most && l.idle.Len() == 0:
		return nil, &Exceeded{What: "callers with open streams", Limit: l.most, RetryAfter: time.Second}
	default:
		if len(l.accounts) >= l.most {
			oldest := l.idle.Remove(l.idle.Back()).(*account)
			delete(l.accounts, oldest.key)
		}
		a = &account{key: id, class: class}
		perSecond, _ := l.rate(a)
		a.bucket = rate.NewLimiter(rate.Limit(perSecond), l.limits.Burst*l.factor(a))
		a.place = l.idle.PushFront(a)
		l.accounts[id] = a
	}
	if a.class != class {
		a.class = class
		l.scale(a)
	}
	return a, nil
}

// digest keeps an account's size from depending on what a caller is named.
func digest(key string) [sha256.Size]byte { return sha256.Sum256([]byte(key)) }
