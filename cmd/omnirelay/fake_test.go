package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/cmd/internal/terminal/terminaltest"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// TestMeshScripts tells what the commands make of answers that a story gives them: what
// takes a cluster minutes, and what goes wrong in one, is an answer here. That real
// clusters answer so, tests/cluster shows.
func TestMeshScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/mesh",
		Setup: func(env *testscript.Env) error {
			tb := env.T().(testing.TB)
			f := newFake(tb, env)
			env.Values[fakeKey{}] = f
			env.Setenv("OMNIRELAY_CLUSTER", "cluster.json")
			env.Defer(f.stop)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"answer": answerCommand, "prints": printsCommand, "asked": askedCommand, "one-id": oneIDCommand, "forget": forgetCommand, "await": awaitCommand, "code": codeCommand,
			"terminal": terminalCommand, "shows": showsCommand, "type": typeCommand, "left": leftCommand,
		},
	})
}

type fakeKey struct{}

// fake is a cluster of two nodes that answer what they are told to.
type fake struct {
	tb      testing.TB
	env     *testscript.Env
	servers []*grpc.Server
	tty     *terminaltest.Terminal
	process *exec.Cmd
	seen    int // of what the terminal showed

	mu      sync.Mutex
	answers map[string][]string     // by node, method and request; the last one stays
	asked   []string                // what was asked, without request ids
	ids     []string                // request ids of what changes something
	conns   map[string]*net.TCPConn // by the caller's address
}

func newFake(tb testing.TB, env *testscript.Env) *fake {
	f := &fake{tb: tb, env: env, answers: map[string][]string{}, conns: map[string]*net.TCPConn{}}
	authority, err := transport.NewAuthority("demo")
	if err != nil {
		tb.Fatal(err)
	}
	var nodes []any
	for _, id := range []string{"node-1", "node-2"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			tb.Fatal(err)
		}
		s := grpc.NewServer(grpc.Creds(credentials.NewTLS(serverTLS(tb, authority, id))),
			grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return f.serve(id, stream) }))
		go func() { _ = s.Serve(&listener{l, f}) }()
		f.servers = append(f.servers, s)
		nodes = append(nodes, map[string]string{"id": id, "grpc": l.Addr().String()})
	}
	data, err := json.Marshal(map[string]any{"nodes": nodes, "ca": "ca.pem"})
	if err != nil {
		tb.Fatal(err)
	}
	for name, content := range map[string][]byte{"cluster.json": data, "ca.pem": authority.CertPEM()} {
		if err := os.WriteFile(filepath.Join(env.WorkDir, name), content, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	return f
}

// listener knows its connections, so that they can be cut.
type listener struct {
	net.Listener
	fake *fake
}

func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.fake.mu.Lock()
		defer l.fake.mu.Unlock()
		l.fake.conns[conn.RemoteAddr().String()] = conn.(*net.TCPConn)
	}
	return conn, err
}

func (f *fake) stop() {
	for _, s := range f.servers {
		s.Stop()
	}
	if f.process != nil && f.process.ProcessState == nil {
		_ = f.process.Process.Kill()
		_ = f.process.Wait() // it was killed
	}
}

// methods are those of the schema by their names.
var methods = func() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	for _, file := range []protoreflect.FileDescriptor{controlpb.File_leadership_control_proto, controlpb.File_leadership_registry_proto, controlpb.File_leadership_mesh_proto,
		controlpb.File_leadership_job_proto, controlpb.File_leadership_placement_proto} {
		for i := range file.Services().Len() {
			for j := range file.Services().Get(i).Methods().Len() {
				m := file.Services().Get(i).Methods().Get(j)
				all[string(m.Name())] = m
			}
		}
	}
	return all
}()

func newMessage(d protoreflect.MessageDescriptor) proto.Message {
	t, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		panic(err) // it is linked in
	}
	return t.New().Interface()
}

// serve gives the next answer that was told. `refused CODE TEXT` is a refusal as nodes word it,
// `cut` a connection that breaks after the request.
func (f *fake) serve(node string, stream grpc.ServerStream) error {
	full, _ := grpc.MethodFromServerStream(stream)
	method := methods[path.Base(full)]
	if method == nil {
		return status.Error(codes.Unimplemented, full)
	}
	request := newMessage(method.Input())
	if err := stream.RecvMsg(request); err != nil {
		return err
	}
	text := f.next(node, method, request)
	switch words := strings.SplitN(strings.TrimSpace(text), " ", 3); words[0] {
	case "cut":
		f.cut(stream.Context())
		return nil
	case "refused":
		return refused(core.Code(words[1]), words[2])
	}
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	for line := range strings.Lines(text) {
		if err := stream.SendMsg(f.parse(method, line)); err != nil {
			return err
		}
	}
	if method.IsStreamingServer() {
		<-stream.Context().Done()
	}
	return nil
}

func refused(code core.Code, text string) error {
	is := wire.GRPCCode(&core.Error{Code: code})
	if code == "denied" {
		is = codes.PermissionDenied
	}
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: string(code)}}
	if after, passes := wire.RetryAfter(code); passes {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(after)})
	}
	st, err := status.New(is, text).WithDetails(details...)
	if err != nil {
		return err
	}
	return st.Err()
}

func (f *fake) parse(method protoreflect.MethodDescriptor, text string) proto.Message {
	answer := newMessage(method.Output())
	if err := protojson.Unmarshal([]byte(text), answer); err != nil {
		f.tb.Errorf("%s: %v: %s", method.Name(), err, text)
	}
	return answer
}

func (f *fake) cut(ctx context.Context) {
	caller, _ := peer.FromContext(ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	conn := f.conns[caller.Addr.String()]
	_ = conn.SetLinger(0)
	_ = conn.Close()
}

// next notes what was asked, but for what is random, and finds the answer.
func (f *fake) next(node string, method protoreflect.MethodDescriptor, request proto.Message) string {
	var fields map[string]any
	text, err := protojson.Marshal(request)
	if err == nil {
		err = json.Unmarshal(text, &fields)
	}
	id, changes := fields["requestId"].(string)
	delete(fields, "requestId")
	text, err2 := json.Marshal(fields)
	if err := errors.Join(err, err2); err != nil {
		f.tb.Error(err)
	}
	name := string(method.Name())
	full := strings.TrimSuffix(name+" "+string(text), " {}")
	f.mu.Lock()
	defer f.mu.Unlock()
	if changes {
		f.ids, f.asked = append(f.ids, id), append(f.asked, full)
	}
	for _, key := range []string{node + " " + full, full, node + " " + name, name} {
		queue := f.answers[key]
		if len(queue) == 0 {
			continue
		}
		if len(queue) > 1 {
			f.answers[key] = queue[1:]
		}
		return queue[0]
	}
	if name == "ListProcesses" { // many commands look for a process of the name that they were given
		return "{}"
	}
	return "refused not-found nobody told what to answer to " + full
}

// answerCommand tells answers: answer 'METHOD [REQUEST]' FILE...; one after another, the last one stays.
func answerCommand(ts *testscript.TestScript, _ bool, args []string) {
	f := ts.Value(fakeKey{}).(*fake)
	var all []string
	for _, file := range args[1:] {
		all = append(all, ts.ReadFile(file))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answers[args[0]] = all
}

// printsCommand wants a file to have the answers of a method as the HTTP API shows them:
// prints FILE METHOD ANSWER...
func printsCommand(ts *testscript.TestScript, _ bool, args []string) {
	var want strings.Builder
	for _, file := range args[2:] {
		fmt.Fprintf(&want, "%s\n", wire.JSON(ts.Value(fakeKey{}).(*fake).parse(methods[args[1]], ts.ReadFile(file))))
	}
	if got := ts.ReadFile(args[0]); got != want.String() {
		ts.Fatalf("printed:\n%swant:\n%s", got, want.String())
	}
}

// askedCommand compares the changes that were asked for with a file, and forgets them.
func askedCommand(ts *testscript.TestScript, _ bool, args []string) {
	f := ts.Value(fakeKey{}).(*fake)
	f.mu.Lock()
	defer f.mu.Unlock()
	got := strings.Join(append(f.asked, ""), "\n")
	f.asked = nil
	if want := ts.ReadFile(args[0]); got != want {
		ts.Fatalf("asked:\n%swant:\n%s", got, want)
	}
}

// oneIDCommand wants that so many changes were asked for, all with one request id, and
// forgets them. Negated, that no two had the same.
func oneIDCommand(ts *testscript.TestScript, neg bool, args []string) {
	f := ts.Value(fakeKey{}).(*fake)
	f.mu.Lock()
	defer f.mu.Unlock()
	different := map[string]bool{}
	for _, id := range f.ids {
		different[id] = true
	}
	want := 1
	if neg {
		want = len(f.ids)
	}
	if strconv.Itoa(len(f.ids)) != args[0] || len(different) != want || different[""] {
		ts.Fatalf("request ids %q; want %s, %d different ones", f.ids, args[0], want)
	}
	f.ids = nil
}

// forgetCommand forgets what was asked so far.
func forgetCommand(ts *testscript.TestScript, _ bool, _ []string) {
	f := ts.Value(fakeKey{}).(*fake)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked, f.ids = nil, nil
}

// terminalCommand starts a command on a terminal of 100 columns and 12 rows.
func terminalCommand(ts *testscript.TestScript, _ bool, args []string) {
	f := ts.Value(fakeKey{}).(*fake)
	f.tty, f.seen = terminaltest.Open(f.tb, 100, 12), 0
	path, err := exec.LookPath(args[0])
	ts.Check(err)
	f.process = exec.Command(path, args[1:]...)
	f.process.Dir = ts.MkAbs(".")
	f.process.Env = append(f.env.Vars, "TERM=xterm", "OMNIRELAY_CLUSTER=cluster.json")
	f.process.Stdin, f.process.Stdout, f.process.Stderr = f.tty.File, f.tty.File, f.tty.File
	ts.Check(f.process.Start())
}

var escapes = regexp.MustCompile("\x1b\\[[0-9;?]*[A-Za-z]")

// showsCommand waits until the terminal shows what matches, behind what was waited for
// before. What moves the cursor and colours is left out, but for !, with which it counts.
func showsCommand(ts *testscript.TestScript, raw bool, args []string) {
	f := ts.Value(fakeKey{}).(*fake)
	pattern := regexp.MustCompile("(?m)" + args[0])
	ts.Check(poll.For(poll.Limit, func() error {
		text := f.tty.Said()
		if !raw {
			text = strings.ReplaceAll(text, "\x1b[H", "\n")
			text = strings.ReplaceAll(escapes.ReplaceAllString(text, ""), "\r", "\n")
		}
		match := pattern.FindStringIndex(text[min(f.seen, len(text)):])
		if match == nil {
			return fmt.Errorf("the terminal does not show %s:\n%q", args[0], text[max(0, len(text)-2000):])
		}
		if !raw {
			f.seen += match[1]
		}
		return nil
	}))
}

func typeCommand(ts *testscript.TestScript, _ bool, args []string) {
	text, err := strconv.Unquote(`"` + args[0] + `"`)
	ts.Check(err)
	ts.Value(fakeKey{}).(*fake).tty.Type(text)
}

// leftCommand waits for the end of what runs on the terminal and wants its exit code.
func leftCommand(ts *testscript.TestScript, _ bool, args []string) {
	f := ts.Value(fakeKey{}).(*fake)
	_ = f.process.Wait() // the code tells
	if code := f.process.ProcessState.ExitCode(); strconv.Itoa(code) != args[0] {
		ts.Fatalf("exit code %d, want %s", code, args[0])
	}
}

func TestYAMLIsTheSameData(t *testing.T) {
	const raw = `{"revision":9007199254740991,"why":"yes","empty":[],"none":{},"text":"a: b\n\u001b[2J","labels":{"b":"1","a":"007"},"list":[{"x":null,"y":true,"z":1.5}]}` + "\n"
	got, err := yamlOf([]byte(raw))
	want := "---\nrevision: 9007199254740991\nwhy: \"yes\"\nempty: []\nnone: {}\ntext: \"a: b\\n\\e[2J\"\nlabels:\n  b: \"1\"\n  a: \"007\"\nlist:\n  - x: null\n    \"y\": true\n    z: 1.5"
	if err != nil || !bytes.Equal(got, []byte(want)) {
		t.Errorf("%v\n%s\nwant\n%s", err, got, want)
	}
	if _, err := yamlOf([]byte(`{"a":`)); err == nil {
		t.Error("half a document was written")
	}
	// Readers of YAML 1.1 take these, when plain, for values of other types, or for errors.
	for _, text := range []string{"=", "<<", "no", "Y", "on", "12:30", "~", "0o7", "0x1F", "1e3", "2026-01-01", ".inf", "1_000", ""} {
		raw, _ := json.Marshal([]string{text}) // strings always can be
		if got, err := yamlOf(raw); err != nil || string(got) != fmt.Sprintf("---\n- %q", text) {
			t.Errorf("%q is written as %s (%v), want it in quotes", text, got, err)
		}
	}
}
