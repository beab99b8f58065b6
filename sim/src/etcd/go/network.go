// Listeners and connections whose traffic passes through the simulator as frames.

package main

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"
)

var (
	listeners   = map[string]*listener{}
	connections = map[uint64]*connection{}
	// Connections that were written to or closed during this step.
	changed []*connection
	// Dialled connections have even numbers, and accepted ones have odd numbers.
	lastDialled uint64
)

func installNetwork() {
	net.SimListen, net.SimDial = listen, dial
}

// Wakes all goroutines that wait for a change. No goroutine is interrupted in this file, so no state needs a lock.
type condition struct{ wake chan struct{} }

func (c *condition) next() <-chan struct{} {
	if c.wake == nil {
		c.wake = make(chan struct{})
	}
	return c.wake
}

func (c *condition) notify() {
	if c.wake != nil {
		close(c.wake)
		c.wake = nil
	}
}

func parseAddress(text string) net.Addr {
	address, _ := netip.ParseAddrPort(text)
	return net.TCPAddrFromAddrPort(address)
}

type listener struct {
	condition
	address string
	backlog []*connection
}

func listen(address string) (net.Listener, error) {
	if _, err := netip.ParseAddrPort(address); err != nil {
		return nil, &net.AddrError{Err: "the simulated network needs an IP address and a port", Addr: address}
	}
	if listeners[address] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: parseAddress(address), Err: syscall.EADDRINUSE}
	}
	listeners[address] = &listener{address: address}
	send('L', 0, []byte(address))
	return listeners[address], nil
}

func (l *listener) Accept() (net.Conn, error) {
	for listeners[l.address] == l {
		if len(l.backlog) > 0 {
			first := l.backlog[0]
			l.backlog = l.backlog[1:]
			return net.SimTCPConn(first), nil
		}
		<-l.next()
	}
	return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
}

func (l *listener) Close() error {
	delete(listeners, l.address)
	for _, waiting := range l.backlog {
		waiting.Close()
	}
	l.notify()
	return nil
}

func (l *listener) Addr() net.Addr { return parseAddress(l.address) }

type connection struct {
	condition
	number                      uint64
	local, remote               net.Addr
	received, unsent            []byte
	isClosed, isClosedByPeer    bool
	readDeadline, writeDeadline time.Time
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	lastDialled += 2
	c := &connection{number: lastDialled, remote: parseAddress(address)}
	connections[c.number] = c
	send('D', c.number, []byte(address))
	var err error = syscall.ECONNREFUSED
	select {
	case <-c.next():
	case <-ctx.Done():
		err = ctx.Err()
	}
	if c.local == nil {
		c.Close()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: c.remote, Err: err}
	}
	return c, nil
}

// Handles a frame from the simulator.
func deliver(kind byte, number uint64, data []byte) {
	if kind == 'A' {
		local, remote, _ := strings.Cut(string(data), " ")
		c := &connection{number: number, local: parseAddress(local), remote: parseAddress(remote)}
		connections[number] = c
		if l := listeners[local]; l != nil {
			l.backlog = append(l.backlog, c)
			l.notify()
		} else {
			c.Close()
		}
	} else if c := connections[number]; c != nil {
		switch kind {
		case 'O':
			c.local = parseAddress(string(data))
		case 'W':
			c.received = append(c.received, data...)
		case 'C':
			c.isClosedByPeer = true
		}
		c.notify()
	}
}

// Sends all that a step has written to a connection as one frame, as a kernel would merge it into one segment.
func flushConnections() {
	for _, c := range changed {
		if len(c.unsent) > 0 {
			send('W', c.number, c.unsent)
			c.unsent = c.unsent[:0]
		}
		if c.isClosed && connections[c.number] != nil {
			send('C', c.number, nil)
			delete(connections, c.number)
		}
	}
	changed = changed[:0]
}

func hasPassed(deadline time.Time) bool {
	return !deadline.IsZero() && time.Until(deadline) <= 0
}

func (c *connection) Read(buffer []byte) (int, error) {
	for {
		switch {
		case c.isClosed:
			return 0, net.ErrClosed
		case hasPassed(c.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case len(c.received) > 0 || len(buffer) == 0:
			count := copy(buffer, c.received)
			c.received = c.received[count:]
			return count, nil
		case c.isClosedByPeer:
			return 0, io.EOF
		case c.readDeadline.IsZero():
			<-c.next()
		default:
			timer := time.NewTimer(time.Until(c.readDeadline))
			select {
			case <-c.next():
			case <-timer.C:
			}
			timer.Stop()
		}
	}
}

func (c *connection) Write(data []byte) (int, error) {
	switch {
	case c.isClosed:
		return 0, net.ErrClosed
	case hasPassed(c.writeDeadline):
		return 0, os.ErrDeadlineExceeded
	case c.isClosedByPeer:
		return 0, syscall.EPIPE
	}
	c.unsent = append(c.unsent, data...)
	changed = append(changed, c)
	return len(data), nil
}

func (c *connection) Close() error {
	if c.isClosed {
		return net.ErrClosed
	}
	c.isClosed = true
	changed = append(changed, c)
	c.notify()
	return nil
}

func (c *connection) LocalAddr() net.Addr  { return c.local }
func (c *connection) RemoteAddr() net.Addr { return c.remote }

func (c *connection) SetDeadline(deadline time.Time) error {
	c.writeDeadline = deadline
	return c.SetReadDeadline(deadline)
}

func (c *connection) SetReadDeadline(deadline time.Time) error {
	c.readDeadline = deadline
	c.notify()
	return nil
}

func (c *connection) SetWriteDeadline(deadline time.Time) error {
	c.writeDeadline = deadline
	return nil
}
