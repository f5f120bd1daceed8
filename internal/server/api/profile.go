package api

// This file must not import net/http/pprof. That package adds unauthenticated routes to http.DefaultServeMux, which a
// program that embeds a node may serve.

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"strconv"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/service"
)

const (
	profilePath           = "/debug/pprof/"
	defaultProfileSeconds = 10
	maxProfileSeconds     = 60
	// mutexFraction is how many contended locks there are for each one that a mutex profile samples.
	mutexFraction = 5
)

// profileRoutes serve Go's profiles to go tool pprof. One recording and one snapshot may run at a time, so that a long
// recording does not keep an administrator from seeing the goroutines.
func (s *Server) profileRoutes() []route {
	var recording, snapshot sync.Mutex
	routes := []route{
		{path: profilePath + "profile", options: []string{"seconds"}, answer: s.recorded(&recording, recordCPU)},
		{path: profilePath + "mutex", options: []string{"seconds"}, answer: s.recorded(&recording, recordContention)},
	}
	for _, name := range []string{"goroutine", "heap", "allocs"} {
		routes = append(routes, route{path: profilePath + name, options: []string{"debug"}, answer: s.snapshot(&snapshot, name)})
	}
	return routes
}

// recorded answers with a profile that record collects until its context ends.
func (s *Server) recorded(slot *sync.Mutex, record func(context.Context, io.Writer) error) func(http.ResponseWriter, *request) error {
	return func(w http.ResponseWriter, r *request) error {
		text := cmp.Or(r.query["seconds"], strconv.Itoa(defaultProfileSeconds))
		seconds, err := strconv.Atoi(text)
		if err != nil || seconds < 1 || seconds > maxProfileSeconds {
			return core.Invalid("seconds", "invalid duration %q; want 1 to %d", clip(text), maxProfileSeconds)
		}
		duration := time.Duration(seconds) * time.Second
		ctx, cancel := context.WithTimeout(r.Context(), duration)
		defer cancel()
		defer context.AfterFunc(s.Life(), cancel)() // a node that stops sends what it has recorded
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(duration + s.Options().Window + s.Options().WriteTimeout))
		return s.sendProfile(w, r, slot, func(out io.Writer) error { return record(ctx, out) })
	}
}

// snapshot answers with the current state of a profile. It refuses debug=2, which stops the process while it prints
// every goroutine, and so could cost leases. That format also shows the arguments of functions, which may be secrets.
func (s *Server) snapshot(slot *sync.Mutex, name string) func(http.ResponseWriter, *request) error {
	return func(w http.ResponseWriter, r *request) error {
		debug, ok := map[string]int{"": 0, "0": 0, "1": 1}[r.query["debug"]]
		if !ok {
			return core.Invalid("debug", "invalid format %q; want 0 for go tool pprof, or 1 for text", clip(r.query["debug"]))
		}
		return s.sendProfile(w, r, slot, func(out io.Writer) error { return pprof.Lookup(name).WriteTo(out, debug) })
	}
}

// sendProfile holds the slot until the profile is sent, so that slow readers cannot pile up profiles in memory.
func (s *Server) sendProfile(w http.ResponseWriter, r *request, slot *sync.Mutex, write func(io.Writer) error) error {
	if !slot.TryLock() {
		return service.Later(core.CodeOverloaded, time.Second, "this node is taking another profile; try again when it has finished")
	}
	defer slot.Unlock()
	s.Options().Logger.Info("taking a profile", "path", r.URL.Path, "caller", access.CallerFrom(r.Context()).Name)
	var profile bytes.Buffer
	if err := write(&profile); err != nil {
		return err
	}
	w.Header().Set("Content-Type", http.DetectContentType(profile.Bytes()))
	_, _ = profile.WriteTo(w) // it fails only if the caller has left
	return nil
}

func recordCPU(ctx context.Context, out io.Writer) error {
	if err := pprof.StartCPUProfile(out); err != nil {
		return service.Later(core.CodeOverloaded, time.Second, "this process is already taking a CPU profile; try again when it has finished")
	}
	<-ctx.Done()
	pprof.StopCPUProfile()
	return nil
}

// recordContention samples contended locks only while it runs. The profile also holds the samples of earlier recordings.
func recordContention(ctx context.Context, out io.Writer) error {
	if runtime.SetMutexProfileFraction(-1) == 0 { // otherwise the program that embeds the node has chosen a rate
		runtime.SetMutexProfileFraction(mutexFraction)
		defer runtime.SetMutexProfileFraction(0)
	}
	<-ctx.Done()
	return pprof.Lookup("mutex").WriteTo(out, 0)
}
