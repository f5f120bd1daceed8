package swarm

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/auth/issuerkeys"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	ruleKnownKey     rule = "a token with a known key never waits for its issuer, even after a restart"
	ruleNewKey       rule = "a token with a new key works after one fetch, or gets unavailable while its issuer fails"
	ruleWithdrawnKey rule = "a withdrawn or discarded key is refused, and no restart brings it back"
)

const (
	// withoutFetch is the time for a handshake and a call.
	withoutFetch = 100 * time.Millisecond
	// withFetch adds the longest wait for an issuer.
	withFetch = 5*time.Second + withoutFetch
)

func drawIssuer(*rand.Rand) mix { return mix{ttl: 2 * time.Second, features: []feature{withTrust}} }

// A keyRotation follows docs/runbooks/issuer.md, and asks every node after each step.
type keyRotation struct {
	*trustBackend
	current, withdrawn issuertest.Key
}

func (w *world) playIssuer(r *rand.Rand) {
	k := &keyRotation{trustBackend: w.registry.(*trustBackend), current: "first"}
	for range 1 + r.IntN(2) {
		k.rotate(r)
	}
	k.fail(r)
	k.announce("the issuer is back, with another key")
	k.current, k.withdrawn = k.next(), k.current
	k.issuer.Publish(issuertest.Set(k.current))
	k.issuer.Down.Store(false)
	k.issuer.Delay.Store(0)
	time.Sleep(time.Minute + withFetch)
	k.want(ruleKnownKey, k.current, codes.OK, withoutFetch)
	k.want(ruleWithdrawnKey, k.withdrawn, codes.Unauthenticated, withFetch)
	w.finish()
}

func (k *keyRotation) next() issuertest.Key { return k.current + "+" }

func (k *keyRotation) announce(what string) { k.w.with(func() { k.w.note("! %s", what) }) }

func (k *keyRotation) reloadNodes() {
	k.reload(func(*config.Access) {})
	time.Sleep(withFetch)
}

// rotate uses a key as soon as it is published, which may be during a fetch for another caller. Then it withdraws the old key.
func (k *keyRotation) rotate(r *rand.Rand) {
	delay := within(r, 2*withoutFetch, 4*withoutFetch)
	k.issuer.Delay.Store(int64(delay))
	var other sync.WaitGroup
	other.Go(func() { k.want(ruleWithdrawnKey, "unpublished", codes.Unauthenticated, withFetch) })
	time.Sleep(upTo(r, delay))
	k.announce("the issuer adds a key")
	k.issuer.Publish(issuertest.Set(k.current, k.next()))
	k.want(ruleNewKey, k.next(), codes.OK, withFetch)
	k.want(ruleKnownKey, k.current, codes.OK, withoutFetch)
	other.Wait()

	k.announce("the issuer withdraws the old key")
	k.current, k.withdrawn = k.next(), k.current
	k.issuer.Publish(issuertest.Set(k.current))
	k.reloadNodes()
	k.want(ruleWithdrawnKey, k.withdrawn, codes.Unauthenticated, withFetch)
	time.Sleep(appliedWithin)
}

// fail makes the issuer fail, while nodes restart and an operator discards their keys.
func (k *keyRotation) fail(r *rand.Rand) {
	how := oneOf(r, "is down", "hangs", "publishes no key")
	switch k.announce("the issuer " + how); how {
	case "is down":
		k.issuer.Down.Store(true)
	case "hangs":
		k.issuer.Delay.Store(int64(time.Hour))
	default:
		k.issuer.Publish(issuertest.Set())
	}
	restart := func() {
		k.disturb(r, oneOf(r, withRestarts, withQuickRestarts))
		time.Sleep(withFetch + time.Second)
	}
	for _, step := range []func(){k.reloadNodes, restart} {
		step()
		k.want(ruleKnownKey, k.current, codes.OK, withoutFetch)
		k.want(ruleNewKey, k.next(), codes.Unavailable, withoutFetch)
		k.want(ruleWithdrawnKey, k.withdrawn, codes.Unavailable, withoutFetch)
	}
	if r.IntN(2) == 0 {
		return
	}
	k.announce("the stored keys are deleted")
	for _, n := range k.Nodes {
		if err := os.RemoveAll(filepath.Join(n.Config.DataDir, issuerkeys.Directory)); err != nil {
			k.w.t.Error(err)
		}
	}
	k.reloadNodes()
	k.want(ruleWithdrawnKey, k.current, codes.Unavailable, withoutFetch)
}

// want shows a token to all nodes at once.
func (k *keyRotation) want(promise rule, key issuertest.Key, code codes.Code, limit time.Duration) {
	ctx, cancel := context.WithTimeout(k.w.ctx, limit)
	defer cancel()
	options := append(k.withToken(workerID, func() *issuertest.Key { return &key }), k.DialOption("caller"))
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, n := range k.Nodes {
		calls.Go(func() {
			conn := must(grpc.NewClient("passthrough:///"+n.Address(), options...))
			defer conn.Close()
			_, err := controlpb.NewLeadershipMeshServiceClient(conn).ReadStatus(ctx, &controlpb.ReadStatusRequest{})
			k.w.with(func() { k.w.judgeToken(promise, n.Name, key, err, code) })
		})
	}
}

// judgeToken needs mu. A late answer has the code DeadlineExceeded.
func (h *history) judgeToken(promise rule, node string, key issuertest.Key, answer error, want codes.Code) {
	if h.note("%s answers the key %s: %v", node, key, status.Code(answer)); status.Code(answer) != want {
		h.breach(promise, node, "the key %s got %v, want %v", key, answer, want)
	}
}
