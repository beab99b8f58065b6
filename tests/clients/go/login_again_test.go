package clients

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"gatehouse.test/clients/cluster"
)

// The test has a cluster of its own, because it switches auth off.
func TestWatchAndLockResumeOnlyIfTheClientCanLogInAgain(t *testing.T) {
	own, err := cluster.Start(1, "--bcrypt-cost=4")
	must(t, "start", err)
	t.Cleanup(func() { own.Stop() })
	must(t, "enable auth", own.EnableAuth(map[string][]string{"alice": {"app/"}, "bob": {"app/"}}))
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
	mustSucceed(root.Put(ctx, "app/k", "before"))
	watches := []clientv3.WatchChan{
		connect("alice").Watch(ctx, "app/k", clientv3.WithCreatedNotify()),
		connect("bob").Watch(ctx, "app/k", clientv3.WithCreatedNotify()),
	}
	nextValue := func(watch clientv3.WatchChan) string {
		for response := range watch {
			if len(response.Events) > 0 {
				return string(response.Events[0].Kv.Value)
			}
		}
		return "closed"
	}
	putAndExpect := func(value, want string) {
		t.Helper()
		mustSucceed(root.Put(ctx, "app/k", value))
		for _, watch := range watches {
			expect(t, "watch after "+value, nextValue(watch), want)
		}
	}

	mustSucceed(root.UserChangePassword(ctx, "alice", cluster.PasswordOf("alice")))
	putAndExpect("same password", "same password")
	must(t, "unlock", held.Unlock(ctx))
	must(t, "wait for the lock", <-locked)
	mustSucceed(root.AuthDisable(ctx))
	mustSucceed(root.AuthEnable(ctx))
	putAndExpect("off and on", "off and on")
	must(t, "close the session", waiter.Close())
	mustSucceed(root.UserChangePassword(ctx, "alice", "new"))
	mustSucceed(root.UserRevokeRole(ctx, "bob", "bob"))
	putAndExpect("new password and revocation", "closed")
}
