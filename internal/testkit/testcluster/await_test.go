package testcluster

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// fatalRecorder receives the message of Fatalf without failing the test.
type fatalRecorder struct {
	testing.TB
	message chan string
}

func (r fatalRecorder) Fatalf(format string, args ...any) {
	r.message <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// Cut accepts any name, because the machine may start later. The failure must reveal a misspelled one.
func TestAFailedWaitNamesTheMachinesThatAreCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := fatalRecorder{t, make(chan string)}
		c := &Cluster{t: r, Network: virtual.NewNetwork(time.Millisecond)}
		defer c.Close()
		c.Mute("carol")
		c.Cut("alcie")
		c.Cut("bob")
		c.Heal("bob")
		go c.Await("bob to lead", func() bool { return false })
		if got, want := <-r.message, `bob to lead, with ["alcie" "carol"] cut off or muted`; !strings.Contains(got, want) {
			t.Errorf("the failure says %q; want %q in it", got, want)
		}
	})
}
