package client

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestEachOpenClientHasItsOwnProcessName(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		t.Setenv(ProcessVariable, "web")
		nodes := []*node{newRegistry(t).serve()}
		first, watcher, second := newClient(t, "m", nodes), newClient(t, "", nodes), newClient(t, "m", nodes)
		named := newClient(t, "m", nodes, func(o *Options) { o.Process = "mine" })
		if err := first.Close(); err != nil {
			t.Fatal(err)
		}
		got := [...]string{first.Process(), watcher.Process(), second.Process(), named.Process(), newClient(t, "m", nodes).Process()}
		if got != [...]string{"web", "", "web-2", "mine", "web"} {
			t.Errorf("the names are %q", got)
		}

		t.Setenv(ProcessVariable, "not valid")
		if _, err := New(Options{Endpoints: []string{"127.0.0.1:1"}, MemberID: "m", Dial: dialPlainly}); err == nil || !strings.Contains(err.Error(), ProcessVariable) {
			t.Errorf("an invalid name gave %v", err)
		}
	})
}

func TestEveryHostNameGivesAValidProcessName(t *testing.T) {
	for host, want := range map[string]string{
		"web-1.example": "web-1.example-7", "": "7", "Zoë's Mac": "Zo__s_Mac-7", strings.Repeat("x", 253): strings.Repeat("x", 100) + "-7",
	} {
		if got := hostAndPID(host, 7); got != want || core.CheckProcess("process", got) != nil {
			t.Errorf("%q gives %q, want %q", host, got, want)
		}
	}
}

func TestANameCostsTheSameAmongThousandsOfClients(t *testing.T) {
	names := processNames{taken: map[string]bool{}, skip: map[string]int{}}
	if allocations := testing.AllocsPerRun(2000, func() { names.take("web") }); allocations > 100 {
		t.Errorf("a name takes %v allocations", allocations)
	}
}
