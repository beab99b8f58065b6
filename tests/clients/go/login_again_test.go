package clients

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"gatehouse.test/clients/cluster"
)

// The test has a cluster of its own, because it changes its user's access.
func TestLockSurvivesTheSamePasswordAndRevocationEndsAWatch(t *testing.T) {
	own, err := cluster.Start(1, "--bcrypt-cost=4")
	must(t, "start", err)
	t.Cleanup(func() { own.Stop() })
	must(t, "enable auth", own.EnableAuth(map[string][]string{"alice": {"app/"}}))
	connect := func(user string) *clientv3.Client {
		client, err := clientv3.New(own.Config(user))
		must(t, "log in as "+user, err)
		t.Cleanup(func() { client.Close() })
		return client
	}
	mustSucceed := func(_ any, err error) {
		t.Helper()
		must(t, "request as root", err)
	}
	ctx, root, alice := testContext(t), connect("root"), connect("alice")
	held := concurrency.NewMutex(session(t, root), "app/lock")
	must(t, "lock", held.Lock(ctx))
	waiter, locked := session(t, alice, concurrency.WithTTL(30)), make(chan error, 1)
	go func() { locked <- concurrency.NewMutex(waiter, "app/lock").Lock(ctx) }()
	waitForQueue(ctx, t, root, "app/lock", 2)

	mustSucceed(root.UserChangePassword(ctx, "alice", cluster.PasswordOf("alice")))
	must(t, "unlock", held.Unlock(ctx))
	must(t, "wait for the lock", <-locked)
	must(t, "close the session", waiter.Close())

	watch := alice.Watch(ctx, "app/k", clientv3.WithCreatedNotify())
	next(t, watch)
	mustSucceed(root.UserRevokeRole(ctx, "alice", "alice"))
	mustSucceed(root.Put(ctx, "app/k", "secret"))
	for response := range watch {
		expect(t, "events after the revocation", len(response.Events), 0)
	}
	must(t, "wait for the end of the watch", ctx.Err())
}
