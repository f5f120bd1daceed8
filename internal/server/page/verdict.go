package page

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// VerdictPath is where the page reads the cluster's health. The answer is meant for the page alone, and may change.
const VerdictPath = "/verdict.json"

// maxStatus limits a node's status, in bytes.
const maxStatus = 4 << 20

// serveVerdict asks every node, as "omnirelay status" does.
func (t *turns) serveVerdict(w http.ResponseWriter, r *http.Request) {
	var views []health.View
	for _, address := range t.nodes {
		views = append(views, health.View{Address: address})
	}
	views = health.Survey(views, (*controlpb.Node).GetHttpAddress, func(v *health.View) {
		if err := t.readStatus(r.Context(), v); err != nil {
			v.Failure = strings.TrimPrefix(err.Error(), "dial tcp "+v.Address+": ")
		}
	})
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_ = json.NewEncoder(w).Encode(health.Advisor{Flags: t.flags}.Judge(views, time.Now())) // fails only if the browser has left
}

func (t *turns) readStatus(ctx context.Context, v *health.View) error {
	ctx, cancel := context.WithTimeout(ctx, perNode)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+v.Address+"/control/status", nil)
	if err != nil {
		return err
	}
	response, err := t.base.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	v.Certificate = response.TLS.PeerCertificates[0]
	body, err := io.ReadAll(io.LimitReader(response.Body, maxStatus))
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		var problem wire.Problem
		if v.Refused = json.Unmarshal(body, &problem) == nil && problem.Detail != ""; v.Refused {
			return errors.New(problem.Detail)
		}
		return errors.New(response.Status)
	}
	status := &controlpb.ReadStatusResponse{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, status); err != nil {
		return fmt.Errorf("unreadable status: %w", err)
	}
	v.Status = status
	return nil
}
