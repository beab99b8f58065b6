package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// downtimeMax is the longest time for which a killed member stays down. It exceeds the election timeout.
const downtimeMax = time.Second

// Fault disturbs a cluster and returns when all members are ready again.
type Fault struct {
	Name   string
	Inject func(*Cluster, context.Context) error
}

func (f Fault) String() string { return f.Name }

// Faults lists all faults.
var Faults = []Fault{
	{"kill-leader", (*Cluster).killLeader},
	{"replace-member", (*Cluster).replaceMember},
	{"move-leader", (*Cluster).moveLeader},
	{"kill-all", (*Cluster).killAll},
	{"kill-follower", (*Cluster).killFollower},
}

func (c *Cluster) killLeader(ctx context.Context) error {
	leader, _, err := c.roles(ctx)
	if err != nil {
		return err
	}
	return c.killAndRestart(ctx, leader)
}

func (c *Cluster) killFollower(ctx context.Context) error {
	_, follower, err := c.roles(ctx)
	if err != nil {
		return err
	}
	return c.killAndRestart(ctx, follower)
}

func (c *Cluster) killAll(ctx context.Context) error {
	return c.killAndRestart(ctx, c.members...)
}

func (c *Cluster) killAndRestart(ctx context.Context, members ...*member) error {
	for _, m := range members {
		if err := m.kill(); err != nil {
			return err
		}
	}
	time.Sleep(rand.N(downtimeMax))
	if err := c.collectJournals(); err != nil {
		return err
	}
	return c.start(ctx, "existing", members...)
}

// replaceMember removes a random member, which may be the leader, and adds one without data at the same URLs.
func (c *Cluster) replaceMember(ctx context.Context) error {
	position := rand.N(size)
	replaced, other := c.members[position], c.members[(position+1)%size]
	status, err := replaced.waitUntilReady(ctx)
	if err != nil {
		return err
	}
	// An attempt that timed out may have succeeded, so the errors for a repeated request count as success.
	err = other.retry(ctx, "remove a member", func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberRemove(ctx, status.Header.MemberId)
		return unless(err, rpctypes.ErrMemberNotFound)
	})
	if err != nil {
		return err
	}
	// A member that learns of its removal exits by itself.
	_ = replaced.kill()
	err = other.retry(ctx, "add a member", func(ctx context.Context, client *clientv3.Client) error {
		// Once the member has been added, a repeated request fails with "unhealthy cluster" until that member runs.
		list, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, listed := range list.Members {
			if slices.Contains(listed.PeerURLs, replaced.peerURL) {
				return nil
			}
		}
		_, err = client.MemberAdd(ctx, []string{replaced.peerURL})
		return unless(err, rpctypes.ErrPeerURLExist)
	})
	if err != nil {
		return err
	}
	if err := c.collectJournals(); err != nil {
		return err
	}
	// The new member asks any of the others for the membership, so both must have applied the change.
	for _, m := range slices.Delete(slices.Clone(c.members), position, position+1) {
		if _, err := m.waitUntilReady(ctx); err != nil {
			return err
		}
	}
	c.assignIdentity(replaced)
	return c.start(ctx, "existing", replaced)
}

func (c *Cluster) moveLeader(ctx context.Context) error {
	leader, follower, err := c.roles(ctx)
	if err != nil {
		return err
	}
	status, err := follower.waitUntilReady(ctx)
	if err != nil {
		return err
	}
	return leader.retry(ctx, "move the leadership", func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MoveLeader(ctx, status.Header.MemberId)
		return unless(err, rpctypes.ErrNotLeader)
	})
}

// roles returns the leader and a random follower.
func (c *Cluster) roles(ctx context.Context) (leader, follower *member, err error) {
	for {
		for position, m := range c.members {
			status, err := m.waitUntilReady(ctx)
			if err != nil {
				return nil, nil, err
			}
			if status.Leader == status.Header.MemberId {
				return m, c.members[(position+1+rand.N(size-1))%size], nil
			}
		}
	}
}

func unless(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}
