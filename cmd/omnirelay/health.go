package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	"github.com/omnirelay/leadership/adapters/commandline"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// view is the cluster as one node sees it, or why it does not tell.
type view struct {
	name, address string
	status        *controlpb.ReadStatusResponse // nil: it tells nothing
	failure       string
	ready         bool              // it tells nothing else to who has no good certificate
	certificate   *x509.Certificate // nil: it did not answer
}

// trouble is what is wrong and what to do about it.
type trouble struct {
	What string `json:"what"`
	Todo string `json:"todo,omitempty"`
}

var healthVerb = verb{
	use: "status", short: "Check a cluster's health, and show what is wrong and what to do",
	long: `Queries all nodes in parallel, including nodes that the cluster file omits but another node knows. With
--grpc-url or --url, it starts from that node. A node that is cut off from the others still answers, and is
marked as stale. The exit code is 1 if any problem is found. If no node answers, use leaderd status.`,
	example: "  omnirelay status\n  omnirelay status -o json",
	timeout: perNode, run: (*asker).health,
}

func (a *asker) health(ctx context.Context) error {
	views := a.survey(ctx, a.timeout)
	troubles := a.troubles(views)
	show := a.showHealth
	if a.forPrograms() {
		show = a.printHealth
	}
	if err := show(views, troubles); err != nil || len(troubles) == 0 {
		return err
	}
	return &exitCode{code: exitFailed}
}

// survey asks all nodes at once, and then those that only others know of.
func (a *asker) survey(ctx context.Context, within time.Duration) (views []view) {
	for _, n := range a.cluster.Nodes {
		if a.node == "" || a.node == n.GRPC {
			views = append(views, view{name: n.ID, address: n.GRPC})
		}
	}
	if len(views) == 0 {
		views = []view{{address: a.node}}
	}
	for asked := 0; asked < len(views); {
		var all sync.WaitGroup
		for i := asked; i < len(views); i++ {
			all.Go(func() { a.look(ctx, &views[i], within) })
		}
		all.Wait()
		asked = len(views)
		for _, v := range views {
			for _, n := range v.status.GetNodes() {
				known := func(v view) bool { return v.name == n.GetName() || v.address == n.GetGrpcAddress() }
				if n.GetGrpcAddress() != "" && !slices.ContainsFunc(views, known) {
					views = append(views, view{name: n.GetName(), address: n.GetGrpcAddress()})
				}
			}
		}
	}
	slices.SortFunc(views, func(a, b view) int { return strings.Compare(a.name+a.address, b.name+b.address) })
	return views
}

// look asks one node for what it knows, or without a good certificate for what it tells everybody.
func (a *asker) look(ctx context.Context, v *view, within time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var who peer.Peer
	answer := &controlpb.ReadStatusResponse{}
	err := a.callOnce(ctx, v.address, a.tls, controlpb.LeadershipMeshService_ReadStatus_FullMethodName, &controlpb.ReadStatusRequest{}, answer, grpc.Peer(&who))
	if info, ok := who.AuthInfo.(credentials.TLSInfo); ok {
		v.certificate = info.State.PeerCertificates[0]
	}
	if err == nil {
		v.name, v.status = answer.GetNode(), answer
		return
	}
	v.failure = plain(err)
	anonymous := a.tls.Clone()
	anonymous.Certificates = nil
	v.ready = a.callOnce(ctx, v.address, anonymous, healthpb.Health_Check_FullMethodName, &healthpb.HealthCheckRequest{}, &healthpb.HealthCheckResponse{}) == nil
}

// callOnce calls one node, on a connection of its own.
func (a *asker) callOnce(ctx context.Context, address string, config *tls.Config, method string, request, answer any, options ...grpc.CallOption) error {
	conn, err := a.dial(address, config)
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Invoke(ctx, method, request, answer, options...)
}

// freshest is what the node tells that knows most; nil: none tells anything.
func freshest(views []view) (best *controlpb.ReadStatusResponse) {
	for _, v := range views {
		s := v.status
		sure, surer := s.GetStale() == "", best.GetStale() == ""
		if s != nil && (best == nil || sure && !surer || sure == surer && s.GetRevision() > best.GetRevision()) {
			best = s
		}
	}
	return best
}

// lingers is how long a leader may take to hand over before that counts as trouble.
const lingers = 10 * time.Second

// majority is what is wrong when so few nodes answer that nothing can change; nil: enough of them do.
func (a *asker) majority(views []view) *trouble {
	best, voters, answering := freshest(views), 0, 0
	if best == nil {
		if a.node != "" || slices.ContainsFunc(views, func(v view) bool { return v.ready || a.distrust(v.failure) != "" }) {
			return nil
		}
		disks := []string{"status"}
		for _, n := range a.cluster.Nodes {
			disks = append(disks, "--config", cmp.Or(n.Config, "CONFIG-OF-"+n.ID))
		}
		return &trouble{"no node answers", "start the nodes; `" + commandline.Here("leaderd", disks...) + "` shows the last state on their disks"}
	}
	for _, n := range best.GetNodes() {
		if n.GetStage() == "voter" {
			voters++
			if slices.ContainsFunc(views, func(v view) bool { return v.name == n.GetName() && v.status != nil }) {
				answering++
			}
		}
	}
	if best.GetStore() != "raft" || answering > voters/2 {
		return nil
	}
	return &trouble{fmt.Sprintf("only %d of %d nodes answer, which is not a majority: there are no elections, and leaders stop when their leases expire", answering, voters),
		fmt.Sprintf("start %d more; if their disks are lost, `leaderd backup` and `leaderd restore` recover the cluster from a remaining node", voters/2+1-answering)}
}

func (a *asker) troubles(views []view) []trouble {
	all := []trouble{}
	add := func(todo, format string, args ...any) {
		if t := (trouble{fmt.Sprintf(format, args...), todo}); !slices.Contains(all, t) { // it may be the same with every node
			all = append(all, t)
		}
	}
	if t := a.majority(views); t != nil {
		all = append(all, *t)
	}
	for _, v := range views {
		name := cmp.Or(v.name, "-")
		switch why := a.distrust(v.failure); {
		case v.failure != "" && why != "":
			add("", "%s", why)
		case v.ready:
			add("", "%s is running, but refused this request: %s", name, v.failure)
		case v.failure != "":
			add("check that leaderd is running there, and read its log; if the node was removed or replaced, update the cluster file", "%s does not answer at %s: %s", name, v.address, v.failure)
		case v.status.GetStale() != "":
			add("check its log and its connections to the other nodes", "%s may be stale: %s", name, v.status.GetStale())
		}
		if c := v.certificate; c != nil && time.Now().After(transport.RenewBy(c.NotBefore, c.NotAfter)) {
			add(a.howToRenew(name+".pem")+"; copy it and its key to the node", "the certificate of %s expires at %s", name, clock(c.NotAfter))
		}
	}
	best := freshest(views)
	all = append(all, a.vacancies(best)...)
	for _, s := range best.GetHandOvers() {
		if asked := s.GetHandOver().GetSince().AsTime(); time.Since(asked) > lingers && !s.GetHandOver().GetPreparing() {
			add(a.hint("mesh", "leaders", "evict", "--scope", s.GetId()), "%s was asked at %s to hand over %s, but has not released it", s.GetLeader().GetLeaderId(), clock(asked), s.GetId())
		}
	}
	for _, m := range best.GetAiling() {
		if m.GetStatus() != "alive" && m.GetStatus() != "left" {
			add(a.hint("mesh", "peers", "status", m.GetId()), "member %s is %s", m.GetId(), m.GetStatus())
		}
	}
	return all
}

// vacancies explains the scopes that have no leader.
func (a *asker) vacancies(status *controlpb.ReadStatusResponse) (all []trouble) {
	if wait := status.GetElectionWait().AsDuration(); wait > 0 {
		return []trouble{{"no scope has a leader: " + recovering(wait), "wait; elections resume automatically"}}
	}
	for _, s := range status.GetVacancies() {
		all = append(all, trouble{What: s.GetId() + " has no leader: " + whyVacant(s)})
	}
	if more := int(status.GetVacantScopes()) - len(status.GetVacancies()); more > 0 {
		all = append(all, trouble{fmt.Sprintf("%d more scopes have no leader", more), a.hint("mesh", "leaders", "status")})
	}
	return all
}

func (a *asker) showHealth(views []view, troubles []trouble) error {
	best := freshest(views)
	t := a.newTable("NODE STATE STAGE REVISION CERTIFICATE ADDRESS")
	for _, v := range views {
		n := nodeOf(best.GetNodes(), v.name)
		health, stage, until := state("healthy"), n.GetStage(), ""
		if n.GetRegistrar() && best.GetStale() == "" {
			stage += ", registrar"
		}
		if v.status == nil && !v.ready {
			health = "no answer"
		} else if v.status.GetStale() != "" {
			health = "stale"
		}
		if v.certificate != nil {
			until = clock(v.certificate.NotAfter)
		}
		t.Add(row(v.name, health, stage, v.status.GetRevision(), until, v.address)...)
	}
	if err := a.table(t); err != nil {
		return err
	}
	if best != nil {
		old := ""
		if best.GetStale() != "" {
			old = fmt.Sprintf(" (possibly stale: from %s at revision %d)", best.GetNode(), best.GetRevision())
		}
		members := "" // they are counted by gossip, which may be off
		if best.GetMembers() > 0 {
			members = fmt.Sprintf("; %s, %d healthy", plural(best.GetMembers(), "member"), best.GetMembers()-best.GetAilingMembers())
		}
		fmt.Fprintf(a.out, "\n%s, %d with a leader%s%s\n", plural(best.GetScopes(), "scope"), best.GetScopes()-best.GetVacantScopes(), members, old)
	}
	for _, w := range troubles {
		fmt.Fprintf(a.out, "\n  %s\n", terminal.Clean(w.What))
		if w.Todo != "" {
			fmt.Fprintf(a.out, "    %s\n", terminal.Clean(w.Todo))
		}
	}
	return nil
}

// printHealth prints what each node told that answers.
func (a *asker) printHealth(views []view, troubles []trouble) error {
	answer := struct {
		Nodes    []json.RawMessage `json:"nodes"`
		Troubles []trouble         `json:"troubles"`
	}{[]json.RawMessage{}, troubles}
	for _, v := range views {
		if v.status != nil {
			answer.Nodes = append(answer.Nodes, wire.JSON(v.status))
		}
	}
	text, err := json.Marshal(answer)
	return errors.Join(err, a.printJSON(text))
}
