package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// meshCommand makes this program a client process of the mesh row.
const meshCommand = "mesh-client"

// These are the roles of a client process.
const (
	roleZone        = "zone"
	roleFleetZone   = "fleet-zone"
	roleCoordinator = "coordinator"
	roleLeaders     = "leaders"
	roleRouter      = "router"
	roleReaders     = "readers"
)

// These are the orders that a client process waits for.
const (
	orderQueue = "queue" // after orderOwn, open the workers' first sessions one at a time
	orderOwn   = "own"   // connect and campaign
	orderRoute = "route" // start the routing tables
)

// meshTransport carries the plain HTTP calls. Unlike the default transport, it keeps connections to hundreds of workers.
var meshTransport = &http.Transport{MaxIdleConnsPerHost: 8}

// meshSpec tells a client process what to do.
type meshSpec struct {
	Role, Name      string
	Control         string // the address at which it takes orders and reports its status
	Ledger          string // a URL
	Endpoints       []string
	TLS             transport.Files
	Workers, Shards int
}

// meshStatus is what a client process reports. Counters run from its start.
type meshStatus struct {
	Sessions   int // open clients that have had a lease
	LeasesLost int
	Leading    int // scopes other than shards
	Exits      int // errors that would have ended a real program

	Addresses []string // of a zone's workers
	Served    []byte   // by shard, the number of the zone's workers that serve it
	Gained    int      // shards
	Routing   int      // workers that have started their routing tables

	Rounds           int            // of the coordinator
	Owners           map[string]int // by zone, the number of shards in the router's table
	Lists, Snapshots int            // that the greedy readers have received
}

// meshRole is the state of a client process.
type meshRole struct {
	meshSpec
	ordered map[string]chan struct{} // each is closed when its order arrives
	owners  func() map[string]int    // nil except in the router

	mu      sync.Mutex
	status  meshStatus
	clients map[*client.Client]bool
}

// playMeshRole runs the clients that a [meshSpec] in JSON describes, until the process is killed.
func playMeshRole(spec string) {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	r := &meshRole{ordered: map[string]chan struct{}{}, clients: map[*client.Client]bool{}}
	must(json.Unmarshal([]byte(spec), &r.meshSpec))
	mux := http.NewServeMux()
	mux.HandleFunc("GET /status", r.serveStatus)
	for _, order := range []string{orderQueue, orderOwn, orderRoute} {
		r.ordered[order] = make(chan struct{})
		mux.HandleFunc("POST /"+order, func(w http.ResponseWriter, _ *http.Request) {
			// Answer first, so that the benchmark's clock runs before the work begins.
			w.Header().Set("Content-Length", "0")
			must(http.NewResponseController(w).Flush())
			close(r.ordered[order])
		})
	}
	start := map[string]func(){
		roleZone: r.startZone, roleCoordinator: r.startCoordinator, roleLeaders: r.startLeaders,
		roleRouter: r.startRouter, roleReaders: r.startReaders, roleFleetZone: r.startFleetZone,
	}
	start[r.Role]()
	must(http.ListenAndServe(r.Control, mux))
}

func (r *meshRole) serveStatus(w http.ResponseWriter, _ *http.Request) {
	r.mu.Lock()
	status, clients := r.status, maps.Clone(r.clients)
	status.Served = slices.Clone(status.Served)
	r.mu.Unlock()
	for c := range clients {
		stats := c.Stats()
		status.LeasesLost += int(stats.LeasesLost)
		status.Sessions += int(min(stats.Renewals, 1))
	}
	if r.owners != nil {
		status.Owners = r.owners()
	}
	_ = json.NewEncoder(w).Encode(status) // the benchmark asks again
}

func (r *meshRole) update(change func(*meshStatus)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.status)
}

// supervise runs a program with a client of its own. Like a process supervisor, it starts the program again a second after
// it has ended. The client has the SDK's defaults, but no witness.
func (r *meshRole) supervise(o client.Options, program func(context.Context, *client.Client) error) {
	o.Endpoints, o.TLS, o.Witness = r.Endpoints, r.TLS, client.NoWitness
	for ; ; time.Sleep(time.Second) {
		c := value(client.New(o))
		r.update(func(*meshStatus) { r.clients[c] = true })
		ctx, cancel := context.WithCancel(context.Background())
		slog.Error("a program has ended", "process", o.Process, "error", program(ctx, c))
		cancel()
		lost := int(c.Stats().LeasesLost)
		r.update(func(s *meshStatus) {
			delete(r.clients, c)
			s.LeasesLost += lost
			s.Exits++
		})
		c.Close()
	}
}
