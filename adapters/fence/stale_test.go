package fence_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/wire"
)

func TestLookingForARefusalHidesNoReadError(t *testing.T) {
	r := &http.Response{StatusCode: http.StatusConflict, Header: http.Header{"Content-Type": {wire.ProblemContentType}}}
	if _, stale := fence.StaleResponse(r); stale {
		t.Error("a response without a body is a refusal")
	}
	r.Body = io.NopCloser(iotest.TimeoutReader(strings.NewReader("{"))) // only its second read fails
	if _, stale := fence.StaleResponse(r); stale {
		t.Error("half a document is a refusal")
	}
	if body, err := io.ReadAll(r.Body); string(body) != "{" || !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("the caller reads %q, %v", body, err)
	}
}
