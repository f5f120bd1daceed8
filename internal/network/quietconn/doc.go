// Package quietconn reads and writes TCP connections and pipes without waking Go's monitor thread.
//
// Package net announces each system call to the scheduler, in case it blocks. In a process that was idle, this wakes the
// monitor thread, which then polls every 20 µs until the process is idle again. Nodes and members wake for every
// keepalive, so that polling is a large part of their CPU time. Go's sockets never block, so they need no announcement.
package quietconn
