package clients

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func session(t *testing.T, client *clientv3.Client, options ...concurrency.SessionOption) *concurrency.Session {
	t.Helper()
	session, err := concurrency.NewSession(client, options...)
	must(t, "session", err)
	t.Cleanup(func() { session.Close() })
	return session
}

// Each worker reads a counter and writes it back incremented. Without the lock, some increments would be lost.
func TestMutexProvidesMutualExclusion(t *testing.T) {
	ctx := testContext(t)
	const workers, rounds = 4, 10
	count := func(client *clientv3.Client) (int, error) {
		response, err := client.Get(ctx, "app/lock/count", clientv3.WithSerializable())
		if err != nil || len(response.Kvs) == 0 {
			return 0, err
		}
		return strconv.Atoi(string(response.Kvs[0].Value))
	}
	work := func(client *clientv3.Client, mutex *concurrency.Mutex) error {
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		before, err := count(client)
		if err != nil {
			return err
		}
		response, err := client.Txn(ctx).If(mutex.IsOwner()).Then(clientv3.OpPut("app/lock/count", strconv.Itoa(before+1))).Commit()
		if err == nil && !response.Succeeded {
			err = errors.New("IsOwner is false while the mutex is held")
		}
		return errors.Join(err, mutex.Unlock(ctx))
	}
	// All workers use the same member, because a serializable read on another member could be stale.
	var group sync.WaitGroup
	for range workers {
		client := loginAs(t, "writer", members.Endpoints[0])
		mutex := concurrency.NewMutex(session(t, client), "app/lock/mutex")
		group.Go(func() {
			for range rounds {
				if err := work(client, mutex); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	total, err := count(loginAs(t, "writer"))
	must(t, "get", err)
	expect(t, "count", total, workers*rounds)
}

func TestMutexIsReleasedWhenHolderLeaseExpires(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	holderSession := session(t, client, concurrency.WithTTL(1))
	held := concurrency.NewMutex(holderSession, "app/lock/passed")
	must(t, "lock", held.Lock(ctx))
	waiting := concurrency.NewMutex(session(t, client), "app/lock/passed")
	if err := waiting.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		t.Fatalf("TryLock on a held lock: got %v, want %v", err, concurrency.ErrLocked)
	}
	// Stop renewing the holder's lease, as if the holder had crashed.
	holderSession.Orphan()
	must(t, "lock after the holder's lease expired", waiting.Lock(ctx))
	must(t, "unlock", waiting.Unlock(ctx))
}

func TestLockWithoutPermissionIsDenied(t *testing.T) {
	mutex := concurrency.NewMutex(session(t, loginAs(t, "stranger")), "app/lock/mutex")
	if err := mutex.Lock(testContext(t)); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatalf("lock without permission: got %v, want %v", err, rpctypes.ErrPermissionDenied)
	}
}

func TestElection(t *testing.T) {
	ctx := testContext(t)
	first := concurrency.NewElection(session(t, loginAs(t, "writer")), "app/election")
	second := concurrency.NewElection(session(t, loginAs(t, "writer")), "app/election")
	if _, err := first.Leader(ctx); !errors.Is(err, concurrency.ErrElectionNoLeader) {
		t.Fatalf("leader before an election: got %v, want %v", err, concurrency.ErrElectionNoLeader)
	}
	must(t, "campaign", first.Campaign(ctx, "first"))
	observed := second.Observe(ctx)
	expectLeader := func(want string) {
		t.Helper()
		response, open := <-observed
		if !open {
			t.Fatal("the Observe channel was closed")
		}
		expect(t, "leader", string(response.Kvs[0].Value), want)
	}
	expectLeader("first")

	// The second candidate must not be elected before the first one resigns.
	campaignCtx, cancel := context.WithCancel(ctx)
	elected := make(chan error, 1)
	go func() { elected <- second.Campaign(campaignCtx, "second") }()
	must(t, "proclaim", first.Proclaim(ctx, "first, again"))
	expectLeader("first, again")
	select {
	case err := <-elected:
		t.Fatalf("the second campaign returned while the first candidate was still leader: %v", err)
	default:
	}
	must(t, "resign", first.Resign(ctx))
	must(t, "campaign", <-elected)
	cancel()
	expectLeader("second")
	if err := first.Proclaim(ctx, "third"); !errors.Is(err, concurrency.ErrElectionNotLeader) {
		t.Fatalf("proclaim after resigning: got %v, want %v", err, concurrency.ErrElectionNotLeader)
	}
}
