// From docs/sdk.md, "Carrying the authority".

package program

import (
	"github.com/omnirelay/leadership/adapters/client"
	"google.golang.org/grpc"
	"net/http"
)

func stamp(address string, creds grpc.DialOption) (*grpc.ClientConn, *http.Client, error) {
	conn, err := grpc.NewClient(address, append(client.StampCalls(), creds)...)
	web := &http.Client{Transport: client.StampRequests(nil)}
	return conn, web, err
}
