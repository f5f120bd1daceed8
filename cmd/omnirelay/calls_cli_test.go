//go:build unix

package main_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	omnirelay "github.com/omnirelay/leadership/cmd/omnirelay"
	"github.com/omnirelay/leadership/core/logpb"
)

// commandNames returns all commands that hold no others.
func commandNames(testing.TB) (names []string) {
	for commands := omnirelay.NewCommand().Commands(); len(commands) > 0; commands = commands[1:] {
		if c := commands[0]; c.HasSubCommands() {
			commands = append(slices.Clip(commands), c.Commands()...)
		} else {
			names = append(names, strings.TrimPrefix(c.CommandPath(), "omnirelay "))
		}
	}
	return names
}

// command runs a command. Its variant is also its first arguments. In direct mode it gets a process of its own, because cobra's
// table of completions would keep the registry of every command in memory.
func command(name, variant string, more ...func(*world) string) call {
	return call{name: name, variant: variant, prepare: func(w *world) func() error {
		args := slices.Concat(strings.Fields(name), w.flags, []string{"--timeout", "2m"}, strings.Fields(variant))
		for _, f := range more {
			args = append(args, strings.Fields(f(w))...)
		}
		if w.mode == directMode {
			return func() error { return executeApart(w.Context(), args) }
		}
		root := omnirelay.NewCommand()
		return func() error { return execute(w.Context(), root, args, io.Discard) }
	}}
}

func execute(ctx context.Context, root *cobra.Command, args []string, out io.Writer) error {
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(io.Discard)
	return root.ExecuteContext(ctx)
}

func executeApart(ctx context.Context, args []string) error {
	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, "omnirelay", args...)
	cmd.Stderr = &messages
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(messages.Bytes()))
	}
	return nil
}

// interrupter ends a command at its first output.
type interrupter context.CancelFunc

func (interrupt interrupter) Write(p []byte) (int, error) { interrupt(); return len(p), nil }

func commandCalls() []call {
	all := slices.Concat(readingCommands(), changingCommands(), []call{
		{name: "mesh page", variant: "up to its link", prepare: func(w *world) func() error {
			return func() error {
				ctx, cancel := context.WithCancel(w.Context())
				defer cancel()
				return execute(ctx, omnirelay.NewCommand(), append([]string{"mesh", "page", "--timeout", "2m"}, w.flags...), interrupter(cancel))
			}
		}},
		{name: "run", variant: "--once", prepare: func(w *world) func() error { // in a process of its own, because it starts helpers
			args := slices.Concat([]string{"run", "--scope", w.spareScope(), "--once", "first", "--member-id", callerMember, "--no-witness", "--timeout", "2m"}, w.flags, []string{"--", "true"})
			return func() error { return executeApart(w.Context(), args) }
		}},
	})
	for _, group := range []struct{ why, names string }{
		{"works only on certificates", "init,cert ca,cert issue,cert show,cert sync,cert key rotate"},
		{"works only on a key file", "keys new,keys add,keys list,keys promote,keys public,keys rotate,keys drop,keys gossip new"},
		{"prints a constant text", "guard sql,store sql,man,version,completion bash,completion fish,completion powershell,completion zsh"},
		{"serves other processes until it is stopped; the method ReportExit is timed", "witness"},
		{"tests a member against a registry of its own", "conform"},
		{"changes the nodes, of which the benchmark has one", "mesh nodes add,mesh nodes replace,mesh nodes remove,mesh nodes move-registrar"},
		{"is the same command without mesh", "mesh run,mesh jobs list,mesh jobs runs,mesh jobs keys,mesh jobs done,mesh jobs forget,mesh jobs end"},
	} {
		for name := range strings.SplitSeq(group.names, ",") {
			all = append(all, call{name: name, untimed: group.why})
		}
	}
	return all
}

func firstProcess(w *world) string { return w.first.member + "/" + w.first.process }

func readingCommands() []call {
	return []call{
		command("status", ""),
		command("status", "-o prometheus"),
		command("mesh nodes list", "").in(nodesMode),
		command("mesh leaders status", "").of("members"),
		command("mesh leaders status", "--scope shard/"+firstSet+"/*"),
		command("mesh leaders status", "--vacant").in(nodesMode).of("sets"),
		command("mesh leaders explain", "--scope "+firstShard),
		command("mesh leaders explain", "--set "+firstSet+" --key alice"),
		command("mesh leaders owner", "--set "+firstSet+" --key alice"),
		command("mesh leaders audit", ""),
		command("mesh leaders audit", "--scope "+firstJob).of("trail"),
		command("mesh leaders audit", "--verify").of("trail"),
		command("mesh leaders rebalance", "--dry-run").of("copies"),
		command("mesh scopes list", "-o json").of("copies"),
		command("mesh scopes list", "-o yaml").in(nodesMode).of("jobs"),
		command("mesh peers list", ""),
		command("mesh peers processes", ""),
		command("mesh peers status", "", firstProcess),
		command("mesh zones list", ""),
		command("mesh assignments list", ""),
		command("jobs list", "").of("jobs"),
		command("jobs runs", "").of("jobs"),
		command("jobs keys", "--scope "+firstJob),
		command("store upgrade", "").in(directMode),
		command("support-bundle", "--cpu-profile 0s", func(w *world) string { return filepath.Join(w.TempDir(), "bundle.tar.gz") }).in(nodesMode),
	}
}

func changingCommands() []call {
	leader := func(w *world) string { name, _ := w.actors(); return name }
	stage := func(w *world) string { w.actors(); return "--scope " + stageScope }
	coordinator := func(format string) func(*world) string {
		return func(w *world) string {
			t := w.ownScope()
			return fmt.Sprintf(format+" --coordinator %[1]s --fence %[2]d", t.Scope, t.Fence)
		}
	}
	return []call{
		command("mesh leaders transfer", "", stage, func(w *world) string { _, standby := w.actors(); return "--to " + standby }),
		command("mesh leaders resign", "", stage),
		command("mesh leaders evict", "--member", leader).of("copies"),
		command("mesh scopes declare", "", func(*world) string { return "spare/" + newName() }),
		command("mesh scopes retire", "", (*world).spareScope),
		command("mesh scopes cordon", "", func(w *world) string { w.uncordonStage(); return stageScope }),
		command("mesh scopes uncordon", "", func(*world) string { return stageScope }),
		command("mesh peers cordon", "", func(w *world) string { w.uncordon(&logpb.Cordon{MemberId: w.first.member}); return w.first.member }),
		command("mesh peers uncordon", "", func(w *world) string { w.cordon(&logpb.Cordon{MemberId: w.first.member}); return w.first.member }),
		command("mesh peers drain", "", func(w *world) string { w.uncordon(&logpb.Cordon{MemberId: leader(w)}); return leader(w) }),
		command("mesh zones drain", "", func(w *world) string { w.uncordon(&logpb.Cordon{Label: "zone=" + leader(w)}); return leader(w) }),
		command("mesh zones undrain", "", func(*world) string { return "actor-a" }),
		command("mesh assignments set", "", coordinator("%[1]s="+callerMember+"/any")),
		command("mesh assignments clear", "", coordinator("%[1]s")),
		command("jobs done", "", func(*world) string { return newName() + " --scope " + firstJob }),
		command("jobs forget", "", func(w *world) string { return w.doneKey() + " --scope " + firstJob }),
		command("jobs end", "", func(w *world) string {
			job, fence := w.ownRun()
			return fmt.Sprintf("--scope %s --fence %d", job, fence)
		}).in(directMode),
	}
}
