//go:build unix

package storeserver

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// program is what differs from kind to kind.
type program struct {
	name, install string
	// prepare makes what the server needs, data included if there are none, and returns its arguments.
	prepare func(*Server, context.Context) ([]string, error)
	// answers asks the server something; nil: it serves.
	answers func(*Server, context.Context) error
}

var programs = map[Kind]program{
	Etcd:     {"etcd", "apt-get install etcd-server", (*Server).prepareEtcd, healthy("/health")},
	Postgres: {"postgres", "apt-get install postgresql", (*Server).preparePostgres, (*Server).pingPostgres},
	Redis:    {"redis-server", "apt-get install redis-server", (*Server).prepareRedis, (*Server).pingRedis},
	S3:       {"minio", "micromamba create -p DIR -c conda-forge minio-server, and put DIR/bin on the PATH", (*Server).prepareS3, healthy("/minio/health/cluster")},
}

// find returns the path of a program. Debian keeps PostgreSQL's off PATH: the newest is taken, unless
// LEADERSHIP_TEST_POSTGRES names the server's program.
func (p program) find() (string, error) {
	if path := os.Getenv("LEADERSHIP_TEST_POSTGRES"); path != "" && p.name == "postgres" {
		return path, nil
	}
	if found, _ := filepath.Glob("/usr/lib/postgresql/[1-9][0-9]/bin/" + p.name); len(found) > 0 {
		return slices.Max(found), nil
	}
	path, err := exec.LookPath(p.name)
	if err != nil {
		return "", fmt.Errorf("%s is not installed: install it with: %s", p.name, p.install)
	}
	return path, nil
}

// Settings are those of leaderd's registry, below its store, for a server that is reached at an
// address: its own, or that of a proxy.
func (s *Server) Settings(address string) string {
	switch s.options.Kind {
	case Etcd:
		return fmt.Sprintf("etcd: {endpoints: [\"http://%s\"]}", address)
	case Postgres:
		return fmt.Sprintf("postgres: {url: %q}", PostgresURL(address))
	case Redis:
		return fmt.Sprintf("redis: {address: %q}", address)
	}
	return fmt.Sprintf("s3: {endpoint: \"http://%s\", bucket: %s, accessKey: %s, secretKeyFile: %q}", address, Bucket, AccessKey, s.path("secret"))
}

func (s *Server) prepareEtcd(context.Context) ([]string, error) {
	peer := "http://" + loopback(s.secondPort)
	args := append(etcdMember("m1", peer, "m1="+peer, rand.Text()), "--data-dir="+s.path("data"),
		"--listen-client-urls="+s.web(), "--advertise-client-urls="+s.web(), "--logger=zap", "--log-level=warn", "--auto-compaction-retention=1h")
	if t := s.options.TLS; t != nil {
		args = append(args, "--cert-file="+t.Cert, "--key-file="+t.Key, "--trusted-ca-file="+t.ClientCA, "--client-cert-auth")
	}
	return args, nil
}

// etcdMember places a member in its cluster. The token makes the id of a new cluster its own.
func etcdMember(name, peer, members, token string) []string {
	return []string{"--name=" + name, "--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer, "--initial-cluster=" + members, "--initial-cluster-token=" + token}
}

// StartEtcdCluster starts n members of one etcd cluster, in folders of o.Dir, and returns when each
// answers. o.Port must be 0.
func StartEtcdCluster(ctx context.Context, n int, o Options) ([]*Server, error) {
	port, err := spawn.FreePorts(n)
	if err != nil {
		return nil, err
	}
	var members []string
	for i := range n {
		members = append(members, fmt.Sprintf("m%d=http://%s", i+1, loopback(port+i)))
	}
	servers, errs, token := make([]*Server, n), make([]error, n), rand.Text()
	var all sync.WaitGroup // none answers before a majority runs
	for i, member := range members {
		name, peer, _ := strings.Cut(member, "=")
		own := o
		own.Dir, own.Args = filepath.Join(o.Dir, name), append(etcdMember(name, peer, strings.Join(members, ","), token), o.Args...)
		all.Go(func() { servers[i], errs[i] = Start(ctx, own) })
	}
	all.Wait()
	err = errors.Join(errs...)
	for _, s := range servers {
		if err != nil && s != nil {
			s.Kill()
		}
	}
	return servers, err
}

// prepareRedis writes the configuration as a file: CONFIG REWRITE and Sentinel need one.
func (s *Server) prepareRedis(context.Context) ([]string, error) {
	text := fmt.Sprintf("bind 127.0.0.1\nport %d\ndir %q\nappendonly yes\nappendfsync always\nsave \"\"\n", s.options.Port, s.path("data"))
	if t := s.options.TLS; t != nil {
		text += fmt.Sprintf("port 0\ntls-port %d\ntls-cert-file %q\ntls-key-file %q\ntls-ca-cert-file %q\n", s.options.Port, t.Cert, t.Key, t.ClientCA)
	}
	return []string{s.path("redis.conf")}, os.WriteFile(s.path("redis.conf"), []byte(text), 0o600)
}

// pingRedis takes a server that wants a password for one that serves, and not one that still loads its data.
func (s *Server) pingRedis(ctx context.Context) error {
	conn, err := s.dial(ctx, "tcp", s.Address())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	fmt.Fprint(conn, "PING\r\n")
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && !strings.HasPrefix(line, "+PONG") && !strings.HasPrefix(line, "-NOAUTH") {
		return fmt.Errorf("PING was answered with %q", line)
	}
	return err
}

// What a server of object storage is made with.
const (
	Bucket    = "leadership"
	AccessKey = "leadership"
	SecretKey = "leadership-secret"
)

// prepareS3 makes the bucket: MinIO takes a folder for one.
func (s *Server) prepareS3(context.Context) ([]string, error) {
	s.env = []string{"MINIO_ROOT_USER=" + AccessKey, "MINIO_ROOT_PASSWORD=" + SecretKey, "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_VOLUMES=./data"}
	err := errors.Join(os.MkdirAll(s.path("data/"+Bucket), 0o700), os.WriteFile(s.path("secret"), []byte(SecretKey+"\n"), 0o600))
	if t := s.options.TLS; t != nil && os.Mkdir(s.path("tls"), 0o700) == nil {
		err = errors.Join(err, os.Symlink(t.Cert, s.path("tls/public.crt")), os.Symlink(t.Key, s.path("tls/private.key")))
	}
	return []string{"server", "--quiet", "--certs-dir", s.path("tls"), "--address", s.Address(), "--console-address", loopback(s.secondPort)}, err
}

// web is the URL of a server that speaks HTTP.
func (s *Server) web() string {
	if s.options.TLS != nil {
		return "https://" + s.Address()
	}
	return "http://" + s.Address()
}

// healthy asks such a server for the page of its health.
func healthy(path string) func(*Server, context.Context) error {
	return func(s *Server, _ context.Context) error {
		client := http.Client{Timeout: answerWithin, Transport: &http.Transport{DialTLSContext: s.dial, DisableKeepAlives: true}}
		response, err := client.Get(s.web() + path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("health: %s", response.Status)
		}
		return nil
	}
}

// dial connects to our own server. With TLS it shows the server's certificate, and trusts whoever holds
// the port, which awaitAnswer makes sure is our child.
func (s *Server) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if s.options.TLS == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	cert, err := inputfile.KeyPair(s.options.TLS.Cert, s.options.TLS.Key)
	if err != nil {
		return nil, err
	}
	return (&tls.Dialer{Config: &tls.Config{Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true}}).DialContext(ctx, network, address)
}
