//go:build unix

package main_test

import (
	"crypto/rand"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// These methods set up what one call needs, and leave the world as it was after that call.

func newName() string { return "n" + strings.ToLower(rand.Text()) }

// spareScope declares a scope that has no candidate.
func (w *world) spareScope() string {
	id := "spare/" + newName()
	w.do(declaration(&logpb.ScopeSpec{Id: id}))
	return id
}

func (w *world) retire(scopes ...string) {
	w.do(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: scopes}}})
}

// closeSessions ends the caller's sessions after the call.
func (w *world) closeSessions() {
	w.afterCall(func() {
		var commands []*logpb.Command
		w.options.Source.View(func(g *registry.Registry, _ replica.Status) {
			for _, id := range g.SessionsOf(callerMember) {
				commands = append(commands, closing(uint64(id)))
			}
		})
		w.do(commands...)
	})
}

// session opens a session of the caller.
func (w *world) session(stands ...*logpb.Stand) uint64 {
	w.closeSessions()
	return w.do(w.opening(worker{member: callerMember, process: newName(), stands: stands}))[0].Session
}

// ownScope returns the caller's leadership of a new scope.
func (w *world) ownScope() core.Token {
	id := w.spareScope()
	w.afterCall(func() { w.retire(id) })
	w.session(standFor(&logpb.Selector{Id: id}))
	return w.leader(id)
}

// ownRun begins a run of a new job.
func (w *world) ownRun() (job string, fence uint64) {
	job = w.spareScope()
	return job, w.do(taking(w.session(), job, "first"))[0].Fence
}

// doneKey marks a new key of firstJob as done.
func (w *world) doneKey() string {
	key := newName()
	w.do(&logpb.Command{Kind: &logpb.Command_EditJob{EditJob: &logpb.EditJob{Scope: firstJob, Key: key, Complete: true}}})
	return key
}

// uncordon lifts the cordon of a member, process or zone after the call.
func (w *world) uncordon(c *logpb.Cordon) {
	w.afterCall(func() { w.do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: c}}) })
}

// uncordonStage lifts the cordon of stageScope after the call.
func (w *world) uncordonStage() {
	w.afterCall(func() {
		w.do(&logpb.Command{Kind: &logpb.Command_CordonScopes{CordonScopes: &logpb.CordonScopes{Scopes: []string{stageScope}}}})
	})
}

// askedScope returns a scope of the caller whose handover is pending.
func (w *world) askedScope() string {
	scope := w.ownScope().Scope
	w.do(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: scope}}})
	return scope
}

// cordon cordons a member, process or zone, for a call that lifts the cordon.
func (w *world) cordon(c *logpb.Cordon) {
	c.Cordoned = true
	w.do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: c}})
}
