package virtualcluster_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/faultproxy"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

const balancerAddress = "balancer:7412"

// balancer is a TCP load balancer that sends connections to the nodes in turn. It skips a node that is cut off, but
// never notices a stopped one, and does not retry: if a node refuses a connection, it closes the client's.
func (s scenario) balancer() {
	var mu sync.Mutex
	turn := -1
	next := func() *testcluster.Machine {
		mu.Lock()
		defer mu.Unlock()
		if turn++; s.Blocked("balancer", s.Nodes[turn%len(s.Nodes)].Name) != nil {
			turn++
		}
		return s.Nodes[turn%len(s.Nodes)]
	}
	dial := func() (net.Conn, error) { return s.Dial(s.t.Context(), "balancer", next().Address()) }
	s.t.Cleanup(faultproxy.Serve(s.Listen(balancerAddress), dial).Close)
}

// memberBehindBalancer returns a member for which a firewall drops all traffic to the nodes' own addresses.
func (s scenario) memberBehindBalancer(t *testing.T, id string) *client.Client {
	t.Helper()
	proof := s.ClientTLS(testcluster.Certificate(s.Authority.IssueMember(id)))
	proof.InsecureSkipVerify = true // the nodes' certificates do not name the balancer
	m, err := client.New(client.Options{
		Endpoints: []string{balancerAddress}, MemberID: id, Clock: &testcluster.Clock{}, Logger: s.Logger,
		Dial: func(endpoint string) (client.Conn, error) {
			return grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(credentials.NewTLS(proof)),
				grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
					if address != balancerAddress {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return s.Dial(ctx, id, address)
				}))
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m
}

func TestLeadersBehindABalancerSurviveTheLossOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		c.balancer()
		var lost atomic.Int32
		for i := range 6 {
			m, elected := c.memberBehindBalancer(t, fmt.Sprint("member-", i)), make(chan struct{})
			first := sync.OnceFunc(func() { close(elected) })
			go func() {
				_ = m.Run(t.Context(), []client.Scope{{ID: fmt.Sprint("job/", i)}}, func(ctx context.Context, _ client.Token) error {
					first()
					<-ctx.Done()
					lost.Add(1)
					return nil
				})
			}()
			<-elected
			time.Sleep(70 * time.Millisecond) // the renewals fall at different moments
		}
		eachNode := func(fault string, lose, restore func(*testcluster.Machine)) {
			for _, m := range c.Nodes {
				lose(m)
				time.Sleep(3 * time.Second)
				restore(m)
				time.Sleep(2 * time.Second)
			}
			if n := lost.Swap(0); n > 0 {
				t.Errorf("%s: %d leaderships ended", fault, n)
			}
		}
		stop := func(m *testcluster.Machine) { _ = m.Node.Close() }
		eachNode("orderly stop", stop, (*testcluster.Machine).Start)
		time.Sleep(45 * time.Second) // within a minute, the members learn the nodes' own addresses
		eachNode("orderly stop, addresses known", stop, (*testcluster.Machine).Start)
		eachNode("power failure", func(m *testcluster.Machine) { testcluster.PowerOff([]*testcluster.Machine{m}) }, (*testcluster.Machine).Start)
		eachNode("partition", func(m *testcluster.Machine) { c.Cut(m.Name) }, func(m *testcluster.Machine) { c.Heal(m.Name) })
	})
}
