// Added to Go's net package: the simulator's replacements for dialling and listening.

package net

import "context"

var (
	SimDial   func(ctx context.Context, address string) (Conn, error)
	SimListen func(address string) (Listener, error)
)

// SimTCPConn wraps a simulated connection, because etcd rejects accepted connections of any other type.
func SimTCPConn(simulated Conn) *TCPConn {
	fd := &netFD{sim: simulated, net: "tcp", laddr: simulated.LocalAddr(), raddr: simulated.RemoteAddr()}
	// An operation that is not redirected must fail, not act on descriptor 0.
	fd.pfd.Sysfd = -1
	return &TCPConn{conn: conn{fd: fd}}
}
