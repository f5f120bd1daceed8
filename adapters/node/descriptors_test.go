package node

import (
	"math"
	"testing"

	"github.com/omnirelay/leadership/internal/network/transport"
)

func TestListenersLeaveFileDescriptorsForTheLog(t *testing.T) {
	for _, files := range []fileLimit{128, 256, 1024, 4096, 20_000, 524_288, math.MaxInt32} {
		for _, connections := range []int{1, 64, 4096, 1_000_000} {
			l := files.divide(transport.Limits{Connections: connections, ConnectionsPerSource: connections})
			left := int(files) - l.peer.Strangers
			for _, public := range []transport.Limits{l.http, l.grpc} {
				left -= public.Connections + public.Strangers
				if min(public.Connections, public.ConnectionsPerSource, public.Strangers, l.peer.Strangers) < 1 {
					t.Errorf("%d files, %d connections: a limit is zero, which selects its default: %+v", files, connections, l)
				}
				if int(files) > 4*connections+1024 && public.Connections != connections {
					t.Errorf("%d files: %d connections were lowered to %d without need", files, connections, public.Connections)
				}
			}
			if left < minReservedFiles {
				t.Errorf("%d files, %d connections: callers leave %d descriptors", files, connections, left)
			}
		}
	}
}
