package service_test

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/api"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// discardReplies executes so many requests that the registry keeps no earlier reply.
func (n *node) discardReplies() {
	const callers = 512
	ctx := n.world.t.Context()
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			for i := 0; i <= core.MaxReplies/callers && ctx.Err() == nil; {
				c := &logpb.Command{RequestId: fmt.Sprint(caller, "/", i), Base: math.MaxInt32, Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: 99}}}
				if result, _ := n.Do(ctx, c); core.Code(result.GetCode()) == core.CodeNotFound {
					i++
				}
			}
		})
	}
	all.Wait()
}

// Clients take the next base from the end of the error's text, because a single call has no other place for it.
func TestALateCopyIsRefusedOnEveryTransport(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		n := w.nodes[0]
		c := n.member("all")
		opened, err := c.OpenSession(w.ctx(), openRequest("all", "job"))
		if err != nil {
			t.Fatal(err)
		}
		rest := &controlpb.ResignRequest{RequestId: "rest", Base: opened.Revision, Session: opened.Session, Rests: []string{"job"}}
		if _, err := c.Resign(w.ctx(), rest); err != nil {
			t.Fatal(err)
		}
		n.discardReplies()

		streamed := c.attach().ask(&controlpb.AttachRequest{Kind: &controlpb.AttachRequest_Resign{Resign: rest}}, "rest")
		if core.Code(streamed.Code) != core.CodeTooOld {
			t.Errorf("on a stream: have %v", streamed)
		}
		_, err = c.Resign(w.ctx(), rest)
		refused(t, "as a call", err, codes.FailedPrecondition, "too-old")
		post := httptest.NewRequestWithContext(access.WithCaller(t.Context(), inprocess.Caller("member/all", "all")), http.MethodPost,
			fmt.Sprintf("/control/sessions/%d/resign", opened.Session), strings.NewReader(fmt.Sprintf(`{"requestId":"rest","base":%d,"rests":["job"]}`, rest.Base)))
		post.Header.Set("Content-Type", "application/json")
		answer := httptest.NewRecorder()
		api.New(n.service, api.Options{}).Handler().ServeHTTP(answer, post)
		var problem wire.Problem
		if err := json.Unmarshal(answer.Body.Bytes(), &problem); err != nil || answer.Code != http.StatusConflict {
			t.Fatalf("over HTTP: have %d, %s", answer.Code, answer.Body)
		}

		for i, said := range []string{fmt.Sprint(": ", streamed.Revision), status.Convert(err).Message(), problem.Detail} {
			rest.RequestId = fmt.Sprint("again-", i)
			if rest.Base, err = strconv.ParseUint(strings.TrimPrefix(regexp.MustCompile(`: \d+$`).FindString(said), ": "), 10, 64); err == nil {
				_, err = c.Resign(w.ctx(), rest)
			}
			if err != nil {
				t.Errorf("with the base from %q: %v", said, err)
			}
		}
	})
}
