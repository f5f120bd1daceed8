package check

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// outcome returns what the answer to a command says about its scopes if the command changed
// nothing there: how each must have looked when the command was executed.
func outcome(c *logpb.Command, r *core.Result) (scopes []string, such func(ScopeView) bool) {
	switch k := c.Kind.(type) {
	case *logpb.Command_DeclareScopes:
		for _, s := range k.DeclareScopes.Scopes {
			scopes = append(scopes, s.Id)
		}
		if len(scopes) > 1 && r.Code != "" {
			return nil, nil // one of them was the reason, but the answer does not say which
		}
		return scopes, declareSaw(core.Code(r.Code))
	case *logpb.Command_RetireScopes:
		if len(k.RetireScopes.Scopes) > 1 && r.Code != "" {
			return nil, nil
		}
		return k.RetireScopes.Scopes, retireSaw(core.Code(r.Code))
	case *logpb.Command_Transfer:
		return []string{k.Transfer.Scope}, transferSaw(r, k.Transfer.WithinNs != nil)
	case *logpb.Command_CancelTransfer:
		return []string{k.CancelTransfer.Scope}, cancelSaw(r)
	case *logpb.Command_Assign:
		if by := k.Assign.Coordinator; by != nil && r.Code == "" {
			return []string{by.Scope}, func(v ScopeView) bool { return v.Fence == by.Fence }
		}
	}
	return nil, nil
}

func declareSaw(code core.Code) func(ScopeView) bool {
	switch code {
	case core.CodeOK: // it was declared already
		return func(v ScopeView) bool { return v.Declared && !v.Retiring }
	case core.CodeRetiring:
		return func(v ScopeView) bool { return v.Retiring }
	}
	return anything
}

func retireSaw(code core.Code) func(ScopeView) bool {
	switch code {
	case core.CodeOK: // it was being retired already
		return func(v ScopeView) bool { return v.Retiring }
	case core.CodeNotFound:
		return func(v ScopeView) bool { return !v.Declared }
	}
	return anything
}

func transferSaw(r *core.Result, bounded bool) func(ScopeView) bool {
	switch core.Code(r.Code) {
	case core.CodeOK: // the member asked for led already, or the pending request covered this one
		return func(v ScopeView) bool { return v.Fence != 0 && v.Fence == r.Fence && (bounded || !v.Retiring) }
	case core.CodeNotFound:
		return func(v ScopeView) bool { return !v.Declared }
	case core.CodeRetiring:
		return func(v ScopeView) bool { return v.Retiring }
	case core.CodeConflict:
		return func(v ScopeView) bool { return v.Declared && !v.Retiring }
	}
	return anything
}

func cancelSaw(r *core.Result) func(ScopeView) bool {
	switch code := core.Code(r.Code); {
	case code == core.CodeOK: // a request that was cancelled is a step of its own
		return func(ScopeView) bool { return false }
	case code == core.CodeConflict && !strings.Contains(r.Message, "is cordoned"):
		if strings.Contains(r.Message, "is being drained") || strings.Contains(r.Message, "is already stopping") {
			return func(v ScopeView) bool { return v.Ask != "" && !v.Final && !v.Retiring }
		}
		return func(v ScopeView) bool { return v.Declared && (v.Ask == "" || v.Final) }
	}
	return transferSaw(r, false) // the other refusals mean the same for both
}

func anything(ScopeView) bool { return true }

func describeAnswer(c *logpb.Command, r *core.Result) string {
	return fmt.Sprintf("command %s (%T) answered %s, fence %d, revision %d", c.RequestId, c.Kind, cmp.Or(r.Code, "ok"), r.Fence, r.Revision)
}
