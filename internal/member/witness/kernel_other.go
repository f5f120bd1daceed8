//go:build !linux

package witness

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
)

// Supported says whether this operating system can prove the exit of another process.
const Supported = false

var errUnsupported = errors.New("witnessed exits need Linux; elsewhere a crashed leader is replaced when its lease expires")

func peerProcess(*net.UnixConn, int) (*os.File, error)  { return nil, errUnsupported }
func exited(context.Context, *os.File) bool             { return false }
func receive(*net.UnixConn) ([]byte, []*os.File, error) { return nil, nil, errUnsupported }
func socketPair() (a, b *os.File, err error)            { return nil, nil, errUnsupported }
func detached() *syscall.SysProcAttr                    { return nil }
func send(*os.File, string, []byte) error               { return errUnsupported }
func sendWithFirstProcess(*net.UnixConn, string) error  { return errUnsupported }
