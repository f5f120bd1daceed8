package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

const theMachine = "machine"

// floors is what no election can do without, whatever the system.
func floors(b *bench) {
	const page = 4 << 10
	f := value(os.Create(filepath.Join(b.dir, "floor")))
	defer f.Close()
	data := make([]byte, page)
	for range b.times(3000, 500) {
		began := time.Now()
		value(f.Write(data))
		must(syscall.Fdatasync(int(f.Fd())))
		b.report.add(theMachine, figure{What: "floor: append 4 KiB and fdatasync", Unit: "ms"}, ms(time.Since(began)))
	}

	l := value(net.Listen("tcp", net.JoinHostPort(host, "0")))
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.Copy(c, c) // until the caller hangs up
			_ = c.Close()
		}
	}()
	c := value(net.Dial("tcp", l.Addr().String()))
	defer func() { _ = c.Close() }()
	data = data[:100]
	for range b.times(10_000, 2000) {
		began := time.Now()
		value(c.Write(data))
		value(io.ReadFull(c, data))
		b.report.add(theMachine, figure{What: "floor: 100 bytes there and back over loopback", Unit: "ms"}, ms(time.Since(began)))
	}
}

// bareMajority starts three processes that do the least of an election: the first passes a request on to the others, all
// write it to their disks, and the first answers when it and one more have. There is no TLS, no encoding and no state. The
// function returned makes one request.
func (b *bench) bareMajority() func() time.Duration {
	b.report.Systems[theMachine] = "in a handover: three bare processes, four messages in a row, one write each"
	var here *place
	at := []string{here.address(), here.address(), here.address()}
	for i, args := range [][]string{at, at[1:2], at[2:]} {
		file := filepath.Join(b.dir, fmt.Sprint("bare-", i))
		p := &process{log: file + ".log", command: append([]string{value(os.Executable()), bareCommand, file}, args...)}
		p.start()
		b.cleanup = append(b.cleanup, p.Kill)
	}
	c, request := dial(at[0]), make([]byte, bareBytes)
	ask := func() time.Duration {
		began := time.Now()
		value(c.Write(request))
		value(io.ReadFull(c, request))
		return time.Since(began)
	}
	ask()
	return ask
}

const (
	bareCommand = "bare"
	bareBytes   = 200
)

func dial(address string) (c net.Conn) {
	await("a listener at "+address, func() bool {
		c, _ = net.Dial("tcp", address)
		return c != nil
	})
	return c
}

// serveBare is one process of bareMajority.
func serveBare(file, address string, followers []string) {
	f := value(os.Create(file))
	must(syscall.Fallocate(int(f.Fd()), 0, 0, 1<<20))
	caller := value(value(net.Listen("tcp", address)).Accept())
	var others []net.Conn
	written := make(chan int, 64) // the numbers of requests that a follower has
	for _, a := range followers {
		c := dial(a)
		others = append(others, c)
		go func() {
			for n, answer := 0, make([]byte, bareBytes); ; n++ {
				value(io.ReadFull(c, answer))
				written <- n
			}
		}()
	}
	for n, request := 0, make([]byte, bareBytes); ; n++ {
		value(io.ReadFull(caller, request))
		for _, c := range others {
			value(c.Write(request))
		}
		value(f.Write(request))
		must(syscall.Fdatasync(int(f.Fd())))
		for len(others) > 0 && <-written < n {
		}
		value(caller.Write(request))
	}
}
