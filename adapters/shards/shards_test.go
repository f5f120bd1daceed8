package shards

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/leadershiptest"
)

// service sees what all its processes own.
type service struct {
	*leadershiptest.Cluster
	t     *testing.T
	name  string
	count int

	mu            sync.Mutex
	owners        map[int]string // addresses, by shard
	gained, taken int
}

func newService(t *testing.T, count int) *service {
	return &service{Cluster: leadershiptest.Start(t, leadershiptest.Options{}), t: t, name: "orders", count: count, owners: map[int]string{}}
}

func key(r *http.Request) string { return strings.TrimPrefix(r.URL.Path, "/v1") }

func (s *service) open(address string, count int) *Set {
	s.t.Helper()
	member, _, _ := strings.Cut(address, ":")
	set, err := Open(s.t.Context(), s.Member(client.Options{MemberID: member, Address: address}), s.name, count)
	if err != nil {
		s.t.Fatal(err)
	}
	return set
}

func (s *service) join(address string) *Set {
	set := s.open(address, s.count)
	handler := set.Handler(key, s.Transport(set.client.MemberID()), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		owner := s.owners[set.Of(key(r))]
		s.mu.Unlock()
		if owner != address {
			s.t.Errorf("%s serves a key of %q", address, owner)
		}
		_, _ = io.Copy(w, r.Body)
	}))
	l := s.Listen(address)
	go func() { _ = http.Serve(l, http.StripPrefix("/v1", handler)) }()
	go func() { _ = set.Run(s.t.Context(), Callbacks{Gained: s.gain, Lost: s.lose}) }()
	return set
}

func (s *service) gain(_ context.Context, shard int, t client.Token) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if owner := s.owners[shard]; owner != "" {
		s.t.Errorf("%s gains shard %d beside %s", t.Address, shard, owner)
	}
	s.owners[shard] = t.Address
	s.gained++
	return nil
}

func (s *service) lose(ctx context.Context, shard int, _ client.Token) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.owners, shard); client.Leading(ctx) != nil {
		s.taken++
	}
}

// spread wants all shards owned evenly, after so many moves at most since it was called last.
func (s *service) spread(processes, moves int) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	shares := map[string]int{}
	for _, owner := range s.owners {
		shares[owner]++
	}
	if n := slices.Collect(maps.Values(shares)); len(s.owners) != s.count || len(n) != processes || slices.Max(n) > slices.Min(n)+2 || s.gained > moves {
		s.t.Errorf("%v after %d moves, want %d even shares after %d at most", shares, s.gained, processes, moves)
	}
	s.gained = 0
}

// order calls for a while, and no call may fail.
func (s *service) order(by http.RoundTripper, d time.Duration) {
	s.t.Helper()
	for n, end := 0, time.Now().Add(d); time.Now().Before(end); n++ {
		answer, err := (&http.Client{Transport: by}).Post(fmt.Sprint("http://a:1/v1/", n), "", strings.NewReader("tea"))
		if err != nil {
			s.t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		if answer.Body.Close(); string(text) != "tea" {
			s.t.Fatalf("%s: %s", answer.Status, text)
		}
		time.Sleep(30 * time.Millisecond)
	}
}

func TestShardsAreSpreadByFewMovesWhileCallsGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t, 1024)
		first, caller := s.join("a:1"), s.open("caller:1", 1024)
		s.order(s.Transport("caller"), 3*time.Second)
		s.spread(1, 1024)

		s.join("a:2") // another process of the same member
		s.order(s.Transport("caller"), 2*time.Second)
		s.mu.Lock()
		if s.gained == 0 || s.gained > 3*64 {
			t.Errorf("%d moves within 2 s", s.gained)
		}
		s.mu.Unlock()
		s.order(s.Transport("caller"), 35*time.Second)
		s.spread(2, 512)

		s.join("a:3")
		s.join("b:1")
		s.order(caller.Transport(key, s.Transport("caller")), 35*time.Second)
		if s.spread(4, 512); s.taken > 0 {
			t.Errorf("%d shards were taken from their owners", s.taken)
		}

		s.Cut("b")
		time.Sleep(2200 * time.Millisecond)
		s.spread(3, 257)
		table, at := caller.Table().Leaders()
		if _, same := first.Table().Leaders(); at != same || len(table) != 1024 {
			t.Errorf("%d owners at %v, another table at %v", len(table), at, same)
		}
		for n := range 100 {
			key, ran := fmt.Sprint(n), false
			owner, _ := caller.Owner(t.Context(), key)
			err := first.Do(t.Context(), key, func(context.Context) error { ran = true; return nil })
			if owner.Address != s.owners[first.Of(key)] || ran != (owner.Address == "a:1") || ran == errors.As(err, new(*route.MisroutedError)) {
				t.Errorf("key %s is of %s; a:1 says %v", key, owner.Address, err)
			}
		}
	})
}

// Two processes of a bad release join two that work.
func TestProcessesThatFailAreGivenLessAndLess(t *testing.T) {
	fail := func(context.Context, client.Token) error { return errors.New("no database") }
	for moves, prepare := range map[int]func(context.Context, client.Token) error{0: fail, 32: nil} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t, 64)
			s.join("a:1")
			s.join("a:2")
			time.Sleep(15 * time.Second)
			for range 2 {
				set, _ := Open(t.Context(), s.Member(client.Options{MemberID: "a", Prepare: prepare}), s.name, s.count)
				go func() {
					_ = set.Run(t.Context(), Callbacks{Gained: func(ctx context.Context, _ int, t client.Token) error { return fail(ctx, t) }})
				}()
			}
			gained := func() int {
				time.Sleep(2 * time.Minute)
				s.mu.Lock()
				defer s.mu.Unlock()
				return s.gained
			}
			if before, after := gained(), gained(); after-before > 2*moves {
				t.Errorf("%d moves in the third and fourth minute, want %d a minute at most", after-before, moves)
			}
		})
	}
}

func TestOfTwoCountsOneIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ended := newService(t, 0), make(chan *Set, 2)
		for _, set := range []*Set{s.open("a:1", 8), s.open("b:1", 16)} {
			go func() {
				if err := set.Run(t.Context(), Callbacks{Gained: s.gain}); strings.Contains(fmt.Sprint(err), "use that count") {
					ended <- set
				}
			}()
		}
		if time.Sleep(5 * time.Second); len(ended) != 1 {
			t.Fatalf("%d were refused", len(ended))
		}
		loser := <-ended
		s.count = 8 + 16 - loser.count
		s.spread(1, s.count)
		if _, err := loser.Owner(t.Context(), "alice"); err == nil {
			t.Error("it names an owner")
		}
		for _, count := range []int{loser.count, 0, Max + 1} {
			if _, err := Open(t.Context(), loser.client, "orders", count); err == nil {
				t.Errorf("%d shards are opened", count)
			}
		}
	})
}

func TestAnOwnerRefusesAKeyOfAnotherShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t, 2)
		set := s.join("a:1")
		answer, err := (&http.Client{Transport: set.Table().Transport(set.Scope(1-set.Of("/k")), s.Transport("a"))}).Get("http://orders/v1/k")
		if err != nil || answer.StatusCode != http.StatusBadRequest {
			t.Fatal(answer, err)
		}
		answer.Body.Close()
	})
}

func TestTheLargestSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t, Max)
		s.name = strings.Repeat("x", 63)
		s.join("a:1")
		time.Sleep(10 * time.Second)
		s.spread(1, Max)
	})
}

// printf alice | sha256sum begins with 2bd8, and bob's with 81b6.
func TestAKeyKeepsItsShard(t *testing.T) {
	for count, want := range map[int][2]int{1: {0, 0}, 256: {0x2b, 0x81}, 4096: {0x2bd, 0x81b}, 1000: {171, 506}} {
		if s := (&Set{count: count}); [2]int{s.Of("alice"), s.Of("bob")} != want {
			t.Errorf("of %d: %d and %d, want %v", count, s.Of("alice"), s.Of("bob"), want)
		}
	}
}
