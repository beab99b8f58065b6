// Package cluster runs three real members on loopback, injects faults, and keeps their committed log.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"gatehouse.test/robustness/raftlog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

const size = 3

// Config describes a cluster.
type Config struct {
	// Program is the path of the server.
	Program string
	// Dir receives the members' data directories and logs.
	Dir string
	// SnapshotCount is the value of --snapshot-count. With a low one, a restarted member needs a snapshot.
	SnapshotCount int
}

// Cluster is a running cluster. Only Endpoints may be called concurrently with other methods.
type Cluster struct {
	config    Config
	members   []*member
	endpoints []string
	// named counts the members that the cluster has ever had.
	named int
	log   raftlog.Collector
}

// Start starts a new cluster and waits until every member serves reads.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	urls, err := freeURLs(2 * size)
	if err != nil {
		return nil, err
	}
	c := &Cluster{config: config, endpoints: urls[:size]}
	for position := range size {
		m := &member{clientURL: urls[position], peerURL: urls[size+position]}
		c.assignIdentity(m)
		c.members = append(c.members, m)
	}
	if err := c.start(ctx, "new", c.members...); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// Endpoints returns the members' client URLs, which never change.
func (c *Cluster) Endpoints() []string {
	return c.endpoints
}

// CommittedRequests returns the key-value requests of the committed log. It writes to the cluster, so the workload must be over.
func (c *Cluster) CommittedRequests(ctx context.Context) ([]model.EtcdRequest, error) {
	// A journal records the commit index only along with later entries. This request changes no key.
	err := c.members[0].retry(ctx, "flush the commit index", func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.Grant(ctx, 3600)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := c.collectJournals(); err != nil {
		return nil, err
	}
	return c.log.Requests()
}

// Stop kills all members. It fails if one of them had exited by itself.
func (c *Cluster) Stop() (err error) {
	for _, m := range c.members {
		err = errors.Join(err, m.kill())
	}
	return err
}

// assignIdentity gives the member a name and a data directory that no earlier member had.
func (c *Cluster) assignIdentity(m *member) {
	c.named++
	m.name = fmt.Sprintf("n%d", c.named)
	m.dataDir = filepath.Join(c.config.Dir, m.name)
}

// start starts members with the given --initial-cluster-state and waits until they are ready.
func (c *Cluster) start(ctx context.Context, state string, members ...*member) error {
	var peers []string
	for _, m := range c.members {
		peers = append(peers, m.name+"="+m.peerURL)
	}
	flags := []string{
		"--initial-cluster=" + strings.Join(peers, ","),
		"--initial-cluster-state=" + state,
		fmt.Sprintf("--snapshot-count=%d", c.config.SnapshotCount),
		// Short intervals fit several elections and progress notifications into a run of a few seconds.
		"--heartbeat-interval=50",
		"--election-timeout=500",
		"--watch-progress-notify-interval=100ms",
	}
	for _, m := range members {
		if err := m.start(c.config.Program, flags); err != nil {
			return err
		}
	}
	for _, m := range members {
		if _, err := m.waitUntilReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) collectJournals() error {
	for _, m := range c.members {
		if err := c.log.Collect(m.dataDir); err != nil {
			return err
		}
	}
	return nil
}
