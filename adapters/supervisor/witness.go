package supervisor

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/member/witness"
)

// Witness ends a job's session if the supervisor is killed. It does so only after the command and all its descendants
// are dead, so that the successor need not wait for the lease.
//
// It is a helper process. That process dies with a container, so the job's key is also given to the shared witness of
// the pod or machine, which reports when the supervisor's whole PID namespace has ended.
type Witness struct {
	private *witness.Private // nil in process 1
	unlink  *func()          // ends the link to the shared witness; a pointer keeps the type comparable
}

// StartWitness starts a witness for the client that will be created with o, and adds a label to o. Endpoints and TLS.CA
// must be set. It returns nil and no error where witnesses are not supported or are turned off.
func StartWitness(o *client.Options) (*Witness, error) { return newWitness(o, witness.Start) }

// PrepareWitness is like [StartWitness], but leaves the helper process to [Witness.Start]. A job that has already
// succeeded may never need one.
func PrepareWitness(o *client.Options) (*Witness, error) { return newWitness(o, witness.Prepare) }

// Start starts the helper process after [PrepareWitness]. Call it before the client can be elected, or a crash may go
// unreported. It is safe for concurrent use, and does nothing if w is nil or it was called before.
func (w *Witness) Start() error {
	if w == nil || w.private == nil {
		return nil
	}
	return w.private.Launch()
}

func newWitness(o *client.Options, newPrivate func() (*witness.Private, error)) (*Witness, error) {
	off := cmp.Or(o.Witness, os.Getenv(witness.Variable)) == witness.Off
	shared := witness.Find(o.Witness, "")
	o.Witness = client.NoWitness
	firstProcess := os.Getpid() == 1 // it takes its children with it
	if off || !witness.Supported || firstProcess && shared == "" {
		return nil, nil
	}
	w, key := &Witness{unlink: new(func() {})}, witness.NewKey()
	if !firstProcess {
		private, err := newPrivate()
		if err != nil {
			return nil, err
		}
		if err := private.SetCluster(witness.Cluster{Endpoints: o.Endpoints, CA: o.TLS.CA, KeepConnection: true}); err != nil {
			private.Close()
			return nil, err
		}
		w.private, key = private, private.Key
	}
	if shared != "" {
		*w.unlink = link(shared, key, cmp.Or(o.Logger, slog.Default()))
	}
	o.Labels = key.Label(o.Labels)
	return w, nil
}

// link entrusts a key to a shared witness until unlink is called.
func link(socket string, key witness.Key, logger *slog.Logger) (unlink func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var linked sync.WaitGroup
	linked.Go(func() { witness.LinkNamespace(ctx, socket, key, logger) })
	return func() {
		cancel()
		linked.Wait()
	}
}

// Close ends the witness. Call it after the client is closed. It does nothing if w is nil.
func (w *Witness) Close() {
	if w == nil {
		return
	}
	if w.unlink != nil {
		(*w.unlink)()
	}
	if w.private != nil {
		w.private.Close()
	}
}

// hold forbids the report until a helper says how the command's end can be proven. It returns the socket for init.
func (w *Witness) hold() (*os.File, error) {
	if w == nil || w.private == nil {
		return nil, nil
	}
	_ = w.Start() // without a witness the lease applies
	if err := witness.Hold(w.private.Socket); err != nil {
		return nil, errors.Join(errors.New("omnirelay-witness does not respond"), err)
	}
	return w.private.Socket, nil
}
