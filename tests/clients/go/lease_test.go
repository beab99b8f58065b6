package clients

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestLeaseExpiryDeletesAttachedKeys(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	lease, err := client.Grant(ctx, 1)
	must(t, "grant", err)
	written, err := client.Put(ctx, "app/lease/short", "", clientv3.WithLease(lease.ID))
	must(t, "put", err)
	watch := client.Watch(ctx, "app/lease/short", clientv3.WithRev(written.Header.Revision+1))
	expect(t, "event type", next(t, watch).Events[0].Type, clientv3.EventTypeDelete)
	if _, err := client.KeepAliveOnce(ctx, lease.ID); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		t.Fatalf("keep-alive of an expired lease: got %v, want %v", err, rpctypes.ErrLeaseNotFound)
	}
}

// A lease that is kept alive survives a restart of each member and outlives its TTL.
func TestKeptAliveLeaseSurvivesRestarts(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	lease, err := client.Grant(ctx, 5)
	must(t, "grant", err)
	_, err = client.Put(ctx, "app/lease/kept", "", clientv3.WithLease(lease.ID))
	must(t, "put", err)
	responses, err := client.KeepAlive(ctx, lease.ID)
	must(t, "keep alive", err)
	for _, name := range members.Names {
		must(t, "restart", members.Restart(name))
		// The client sends a keep-alive every third of the TTL. Drain the buffered responses and wait for one more.
		for range len(responses) + 1 {
			response, open := <-responses
			if !open || response.TTL != 5 {
				t.Fatalf("after the restart of %s: got %v, want a response with the full TTL", name, response)
			}
		}
	}
	kept, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
	must(t, "time to live", err)
	expect(t, "granted TTL", kept.GrantedTTL, int64(5))
	expect(t, "attached keys", kept.Keys, [][]byte{[]byte("app/lease/kept")})
}

func TestLeaseRevokeRequiresPermissionOnAttachedKeys(t *testing.T) {
	ctx, writer, otherUser := testContext(t), loginAs(t, "writer"), loginAs(t, "stranger")
	lease, err := writer.Grant(ctx, 600)
	must(t, "grant", err)
	_, err = writer.Put(ctx, "app/lease/mine", "", clientv3.WithLease(lease.ID))
	must(t, "put", err)
	if _, err := otherUser.Revoke(ctx, lease.ID); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatalf("revoke a lease without permission on its keys: got %v, want %v", err, rpctypes.ErrPermissionDenied)
	}
	all, err := writer.Leases(ctx)
	must(t, "list leases", err)
	expect(t, "the lease is listed", slices.Contains(all.Leases, clientv3.LeaseStatus{ID: lease.ID}), true)
	_, err = writer.Revoke(ctx, lease.ID)
	must(t, "revoke", err)
	remaining, err := writer.Get(ctx, "app/lease/mine")
	must(t, "get", err)
	expect(t, "keys left after the revoke", pairs(remaining.Kvs), []string(nil))
}
