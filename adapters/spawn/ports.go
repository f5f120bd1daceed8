package spawn

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports for servers lie below those that the kernel gives to outgoing connections, 32768 and up
// on Linux: one of these could take a port while its server is down for a restart. Processes that
// look for ports at the same time take theirs from different blocks.
const (
	firstPort = 15_000
	blockSize = 500
	blocks    = 34
)

var block struct {
	sync.Mutex
	owned net.Listener // on the first port of the block, as long as this process lives
	first int
	next  int // offset in the block
}

// FreePorts finds the first of count ports in a row that nobody listens on at 127.0.0.1, on TCP
// and UDP. No other call gives one of them soon, in this process or another.
func FreePorts(count int) (int, error) {
	block.Lock()
	defer block.Unlock()
	if block.owned == nil {
		if err := ownBlock(); err != nil {
			return 0, err
		}
	}
	for range blockSize {
		if block.next+count > blockSize {
			block.next = 1
		}
		port := block.first + block.next
		if AllFree(port, port+count-1) {
			block.next += count
			return port, nil
		}
		block.next++
	}
	return 0, fmt.Errorf("found no %d free ports in a row between %d and %d on 127.0.0.1", count, block.first, block.first+blockSize-1)
}

func ownBlock() error {
	for _, i := range rand.Perm(blocks) {
		first := firstPort + i*blockSize
		if l, err := net.Listen("tcp4", address(first)); err == nil {
			block.owned, block.first, block.next = l, first, 1
			return nil
		}
	}
	return errors.New("found no free ports: too many other processes on this machine have reserved ports")
}

// AllFree reports whether nobody listens on any of these ports at 127.0.0.1, on TCP or UDP.
func AllFree(first, last int) bool {
	for port := first; port <= last; port++ {
		l, err := net.Listen("tcp4", address(port))
		if err != nil {
			return false
		}
		_ = l.Close() // nothing came in
		p, err := net.ListenPacket("udp4", address(port))
		if err != nil {
			return false
		}
		_ = p.Close() // nothing came in
	}
	return true
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
