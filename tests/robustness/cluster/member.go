package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	// Ports are below the ephemeral range, where an outgoing connection could take the port of a member that is down.
	firstPort = 24000
	portCount = 1000

	attemptTimeout = time.Second
	retryInterval  = 50 * time.Millisecond
)

// member is one server. Its replacement keeps the URLs, so that clients reach it while it joins.
type member struct {
	name      string
	dataDir   string
	clientURL string
	peerURL   string
	// process is nil while the member is down.
	process *exec.Cmd
}

func (m *member) start(program string, flags []string) error {
	log, err := os.OpenFile(m.dataDir+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	process := exec.Command(program, append([]string{
		"--name=" + m.name,
		"--data-dir=" + m.dataDir,
		"--listen-client-urls=" + m.clientURL,
		"--advertise-client-urls=" + m.clientURL,
		"--listen-peer-urls=" + m.peerURL,
		"--initial-advertise-peer-urls=" + m.peerURL,
	}, flags...)...)
	process.Stdout, process.Stderr = log, log
	// A test that panics or times out must not leave members behind.
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return err
	}
	m.process = process
	return nil
}

// kill sends SIGKILL and waits for the process to end. It fails if the member had already exited.
func (m *member) kill() error {
	process := m.process
	if process == nil {
		return nil
	}
	m.process = nil
	// Both errors only restate the exit status, which is examined below.
	_ = process.Process.Kill()
	_ = process.Wait()
	if process.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		return fmt.Errorf("%s ended by itself (%s); see %s.log", m.name, process.ProcessState, m.dataDir)
	}
	return nil
}

// retry repeats a request to the member until it succeeds or ctx ends. Each attempt has a new connection, which avoids gRPC's
// reconnect backoff.
func (m *member) retry(ctx context.Context, goal string, request func(context.Context, *clientv3.Client) error) error {
	for {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.clientURL}, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err = request(attempt, client)
		cancel()
		client.Close()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("cannot %s on %s: %w", goal, m.name, err)
		case <-time.After(retryInterval):
		}
	}
}

// waitUntilReady returns the member's status once it serves linearizable reads.
func (m *member) waitUntilReady(ctx context.Context) (status *clientv3.StatusResponse, err error) {
	err = m.retry(ctx, "read", func(ctx context.Context, client *clientv3.Client) error {
		if _, err := client.Get(ctx, "ready"); err != nil {
			return err
		}
		status, err = client.Status(ctx, m.clientURL)
		return err
	})
	return status, err
}

// freeURLs returns distinct loopback URLs on which nothing listens.
func freeURLs(count int) (urls []string, err error) {
	for _, offset := range rand.Perm(portCount) {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+offset)
		if listener, err := net.Listen("tcp", address); err == nil {
			listener.Close()
			urls = append(urls, "http://"+address)
		}
		if len(urls) == count {
			return urls, nil
		}
	}
	return nil, fmt.Errorf("fewer than %d ports from %d to %d are free", count, firstPort, firstPort+portCount-1)
}
