package conform_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func givenTTL(getenv func(string) string) time.Duration {
	return must(time.ParseDuration(getenv(conform.TTLVariable) + "ms"))
}

// runSDKMember follows the suite's protocol with the Go SDK.
func runSDKMember() {
	c := must(client.New(client.Options{TTL: givenTTL(os.Getenv)}))
	var current atomic.Pointer[context.Context]
	finish := make(chan struct{})
	scopes := []client.Scope{{ID: os.Getenv(conform.ScopeVariable)}}
	work := func(ctx context.Context, t client.Token) error {
		current.Store(&ctx)
		fmt.Println("start", t.Fence)
		<-finish
		return nil
	}
	go func() {
		if os.Getenv(conform.TryVariable) != "" {
			if errors.Is(c.Lock(context.Background(), client.Scope{ID: scopes[0].ID, NoWait: true}, work), client.ErrBusy) {
				fmt.Println("busy")
			}
			return
		}
		key := os.Getenv(conform.KeyVariable)
		if key == "" {
			panic(c.Run(context.Background(), scopes, work))
		}
		ran, err := c.Once(context.Background(), scopes[0], key, work)
		fmt.Fprintln(os.Stderr, ran, err)
	}()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch ctx := current.Load(); {
		case lines.Text() == "finish":
			finish <- struct{}{}
		case ctx == nil || (*ctx).Err() != nil:
			fmt.Println("no")
		default:
			fmt.Println(stamped(*ctx))
		}
	}
}

// stamped returns the answer to check from the headers that the SDK puts on a request.
func stamped(ctx context.Context) string {
	request := must(http.NewRequestWithContext(ctx, http.MethodPost, "http://resource.invalid", nil))
	response, err := client.StampRequests(echoHeaders{}).RoundTrip(request)
	if err != nil {
		return "no"
	}
	defer response.Body.Close()
	return "yes " + response.Header.Get("leadership-scope") + " " + response.Header.Get("leadership-fence")
}

// echoHeaders answers a request with its own headers, without sending it.
type echoHeaders struct{}

func (echoHeaders) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: r.Header, Body: http.NoBody}, nil
}
