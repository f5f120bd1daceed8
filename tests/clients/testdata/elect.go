// Elect has two sessions campaign through a client that was generated from openapi.json.
// usage: elect URL CA CERT KEY
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"net/http"
	"os"
)

const scope = "generated"

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// ok ends the program unless a call has succeeded.
func ok[R interface{ StatusCode() int }](response R, err error) R {
	if must(response, err).StatusCode() != http.StatusOK {
		log.Fatalf("%T has the status %d", response, response.StatusCode())
	}
	return response
}

func main() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(os.Args[3], os.Args[4]))}}
	c := must(NewClientWithResponses(os.Args[1], WithHTTPClient(&http.Client{Transport: &http.Transport{TLSClientConfig: config}})))

	first, view := campaign(c)
	fence := *(*view.Grants)[0].Token.FenceToken
	second, view := campaign(c)
	if len(*view.Grants) != 0 {
		log.Fatal("two sessions lead")
	}
	ok(c.CloseSessionWithResponse(ctx, first, nil, CloseSessionJSONRequestBody{}))
	view = ok(c.AwaitViewWithResponse(ctx, second, AwaitViewJSONRequestBody{ViewPosition: view.Position, Wait: new("5s")})).JSON200.View
	next := *(*view.Grants)[0].Token.FenceToken
	leaders := ok(c.ListLeadersWithResponse(ctx, &ListLeadersParams{Scope: new(scope), Linearizable: new(true)})).JSON200.Tokens
	if next <= fence || len(leaders) != 1 || *leaders[0].FenceToken != next {
		log.Fatalf("fence %d follows %d, and the leaders are %v", next, fence, leaders)
	}
	refusal := must(c.KeepAliveWithResponse(ctx, first, KeepAliveJSONRequestBody{Number: new(uint64(2))})).ApplicationproblemJSONDefault
	if refusal == nil || refusal.Code != "session-ended" {
		log.Fatalf("a keepalive of the closed session got %+v", refusal)
	}

	// The other answers that a member may read must also match their types.
	ok(c.ListScopesWithResponse(ctx, nil))
	ok(c.ListSessionsWithResponse(ctx, nil))
	ok(c.ListPeersWithResponse(ctx, nil))
	ok(c.ListNodesWithResponse(ctx))
	ok(c.ListJobsWithResponse(ctx, nil))
	ok(c.ReadStatusWithResponse(ctx))
	ok(c.ReadAuditWithResponse(ctx, nil))
	ok(c.ReadHeldWithResponse(ctx))
	fmt.Printf("fence %d succeeded fence %d\n", next, fence)
}

// campaign opens a session, renews it once, and returns its id and its view.
func campaign(c *ClientWithResponses) (uint64, *SessionView) {
	opened := ok(c.OpenSessionWithResponse(ctx, nil, OpenSessionJSONRequestBody{MemberId: new("member-1"), Ttl: new("600s"),
		Stands: &[]Wish{{Selector: &Selector{Id: new(scope)}}}})).JSON200
	renewed := ok(c.KeepAliveWithResponse(ctx, opened.Session, KeepAliveJSONRequestBody{Number: new(uint64(1)), Cursor: &opened.Revision}))
	return opened.Session, renewed.JSON200.View
}
