package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/provision"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/support"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

// maxCPUProfile is the longest profile that nodes record.
const maxCPUProfile = time.Minute

// supportCommand is `omnirelay support-bundle`.
type supportCommand struct {
	asker      asker
	configs    []string
	cpuProfile time.Duration
}

func newSupportCommand() *cobra.Command {
	s := &supportCommand{asker: asker{roles: []string{"admin", "operate", "read", "member"}}}
	cmd := newLeaf("support-bundle [FILE]", "Collect the status, settings, metrics and profiles of all nodes into one archive",
		`Writes a .tar.gz archive for a bug report or a post-mortem. It holds the verdict of omnirelay status, and each
node's status, settings, metrics, recent audit records and Go profiles. Settings and profiles need an admin
certificate. The archive holds no private keys, passwords, logs or error texts of jobs, but it shows host names, scopes,
members, labels, the keys of jobs and --why reasons.

For a node that is down, run the command on its machine with --config; that needs no cluster file. Parts that
cannot be collected are listed in `+support.MissingFile+`, and the exit code is 0 once the archive is written.

FILE defaults to support-bundle-TIME.tar.gz, and must not exist. If FILE is -, the archive goes to standard output.`,
		"  omnirelay support-bundle\n  sudo omnirelay support-bundle --config /etc/leaderd/leaderd.yaml", s.run)
	f, a := cmd.Flags(), &s.asker
	f.StringVar(&a.clusterPath, "cluster", "", clusterUsage)
	f.StringVar(&a.url, "url", "", "start from the node at this URL, such as https://127.0.0.1:7411, instead of those in the cluster file")
	f.DurationVar(&a.timeout, "timeout", answerTimeout, "how long to wait for each answer")
	f.StringArrayVar(&s.configs, "config", nil, "configuration of a node on this machine, whose files are read too; may be repeated")
	f.DurationVar(&s.cpuProfile, "cpu-profile", 5*time.Second, "length of each node's CPU profile, up to 1m; 0s omits it")
	return cmd
}

func (s *supportCommand) run(cmd *cobra.Command, args []string) error {
	if s.cpuProfile < 0 || s.cpuProfile > maxCPUProfile || s.cpuProfile%time.Second != 0 {
		return fmt.Errorf("--cpu-profile %v: must be whole seconds from 0s to 1m", s.cpuProfile)
	}
	a := &s.asker
	unreachable := a.open(cmd)
	if unreachable == nil {
		defer a.Close()
	} else if len(s.configs) == 0 || a.timeout <= 0 {
		return unreachable
	}
	name := "support-bundle-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
	if len(args) > 0 {
		name = args[0]
	}
	b := support.New()
	err := writeNew(name, cmd.OutOrStdout(), func(out io.Writer) error {
		s.collect(cmd.Context(), b, unreachable)
		return b.Write(out)
	})
	if err != nil {
		return err
	}
	if name != "-" {
		fmt.Fprintln(a.out, name)
	}
	for _, line := range b.MissingDirectories() {
		a.note("warning: the archive has no data from %s", line)
	}
	if n := b.Missing(); n > 0 {
		a.note("%s could not be collected; %s in the archive says why", plural(n, "part"), support.MissingFile)
	}
	return nil
}

// writeNew creates a file that only its owner can read, and removes it again if write fails. The name - selects stdout.
func writeNew(name string, stdout io.Writer, write func(io.Writer) error) error {
	if name == "-" {
		if terminal.Is(stdout) {
			return errors.New("standard output is a terminal; redirect it to a file, and run ssh, docker exec or kubectl exec without -t")
		}
		return write(stdout)
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot create the archive: %w; name a new file in a writable directory, or - for standard output", err)
	}
	if err = errors.Join(write(file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}

// collect fills the bundle. If unreachable is not nil, it says why the cluster cannot be asked.
func (s *supportCommand) collect(ctx context.Context, b *support.Bundle, unreachable error) {
	b.AddJSON("about.json", map[string]any{
		"time": time.Now().UTC(), "omnirelay": commandline.Version(),
		"platform": runtime.GOOS + "/" + runtime.GOARCH, "role": s.asker.presented,
	})
	var all sync.WaitGroup
	defer all.Wait()
	local := support.Local{Leaderd: findLeaderd(), Describe: describeCertificates, Timeout: s.asker.timeout}
	for _, path := range s.configs {
		all.Go(func() { local.AddNode(ctx, b, path) })
	}
	if unreachable != nil {
		b.Add("nodes/", nil, unreachable)
		return
	}
	s.addCluster(ctx, b)
}

// addCluster adds the verdict and the parts of each node. A node whose name and URL are known is read while the survey
// runs, so that a node that hangs costs one timeout instead of two.
func (s *supportCommand) addCluster(ctx context.Context, b *support.Bundle) {
	a := &s.asker
	a.note("collecting from the nodes; this takes about %v if all of them answer", max(s.cpuProfile, time.Second))
	var all sync.WaitGroup
	defer all.Wait()
	var begun sync.Map // by address
	read := func(v health.View, url string) {
		if _, again := begun.LoadOrStore(v.Address, true); !again {
			all.Go(func() { s.addNode(ctx, b, cmp.Or(v.Name, v.Address), url) })
		}
	}
	views := a.surveyWith(func(v *health.View) {
		if url := s.httpURL(*v, nil); url != "" && v.Name != "" {
			read(*v, url)
		}
		name := cmp.Or(v.Name, v.Address)
		slow := time.AfterFunc(min(perNode, a.timeout/2), func() { a.note("%s has not answered yet; waiting up to %v for it", name, a.timeout) })
		defer slow.Stop()
		a.look(ctx, v, a.timeout)
		support.OmitErrors(v.Status)
	})
	s.addVerdict(b, views)
	for _, v := range views {
		read(v, s.httpURL(v, views))
	}
}

// addVerdict adds the output of omnirelay status, and the certificates that it used.
func (s *supportCommand) addVerdict(b *support.Bundle, views []health.View) {
	var text bytes.Buffer
	a := &s.asker
	defer func(own printer) { a.printer = own }(a.printer)
	a.out, a.colours = &text, false
	advisor := a.advisor()
	advisor.ForPrograms = true // a bundle is read later, when ages would be wrong
	err := a.showHealth(views, advisor.Judge(views, time.Now()))
	b.Add("status.txt", text.Bytes(), err)

	text = bytes.Buffer{}
	for _, v := range views {
		if v.Certificate != nil {
			provision.ShowCertificate(&text, cmp.Or(v.Name, v.Address), v.Certificate)
		}
	}
	if own := a.cluster.Clients[a.presented]; own != nil {
		for _, path := range []string{a.cluster.CA, own.Cert} {
			summary, _ := describeCertificates(path) // open has read the files; without a CA there is nothing to show
			text.Write(summary)
		}
	}
	b.Add("certificates.txt", text.Bytes(), nil)
}

func (s *supportCommand) addNode(ctx context.Context, b *support.Bundle, name, url string) {
	conn := s.asker.connectHTTP(url, s.asker.currentTLS)
	defer conn.client.CloseIdleConnections()
	fetcher := support.Fetcher{Client: conn.client, Timeout: s.asker.timeout, CPUSeconds: int(s.cpuProfile / time.Second)}
	fetcher.AddNode(ctx, b, name, conn.base)
}

// httpURL returns the URL of a node's HTTP listener, or "" if it is unknown. The user's address takes precedence over
// the one that the nodes report, which may be valid only inside the cluster's network.
func (s *supportCommand) httpURL(v health.View, views []health.View) string {
	if base, ok := s.asker.urls[v.Address]; ok {
		return base
	}
	for _, n := range s.asker.cluster.Nodes {
		if n.GRPC == v.Address && n.HTTP != "" {
			return n.HTTP
		}
	}
	for _, other := range views {
		for _, n := range other.Status.GetNodes() {
			if n.GetName() == v.Name && n.GetHttpAddress() != "" {
				return "https://" + n.GetHttpAddress()
			}
		}
	}
	return ""
}

func describeCertificates(path string) ([]byte, error) {
	var text bytes.Buffer
	err := provision.Show(&text, path)
	return text.Bytes(), err
}

// findLeaderd prefers the leaderd beside this program to the one on the PATH.
func findLeaderd() string {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), "leaderd")); err == nil {
			return path
		}
	}
	return "leaderd"
}
