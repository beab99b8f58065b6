package clients

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// create writes key if it does not exist, and retries until a member confirms the transaction. If a member dies before
// it responds, the outcome of the write is unknown.
func create(ctx context.Context, client *clientv3.Client, key string) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, err := client.Txn(attempt).
			If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
			Then(clientv3.OpPut(key, "")).
			Commit()
		cancel()
		if err == nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

// electionErrors lists the errors that a login can return during a leader election.
var electionErrors = []error{
	rpctypes.ErrLeaderChanged, rpctypes.ErrNoLeader, rpctypes.ErrTimeout, rpctypes.ErrTimeoutDueToLeaderFail, rpctypes.ErrTimeoutDueToConnectionLost,
}

// watchKeys yields the keys written under prefix, starting at revision. The client logs in again for each new stream and
// closes the watch if that login fails, so watchKeys then resumes after the last event that it received.
func watchKeys(ctx context.Context, t *testing.T, client *clientv3.Client, prefix string, revision int64) iter.Seq[string] {
	return func(yield func(string) bool) {
		for ctx.Err() == nil {
			for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision)) {
				if err := response.Err(); err != nil && !slices.Contains(electionErrors, err) {
					t.Errorf("watch: %v", err)
					return
				}
				for _, event := range response.Events {
					revision = event.Kv.ModRevision + 1
					if !yield(string(event.Kv.Key)) {
						return
					}
				}
			}
		}
		t.Errorf("watch: %v", ctx.Err())
	}
}

// Each member is killed and restarted while keys are written. The watch must deliver every key exactly once and in
// order, on any member that serves it.
func TestWatchMissesNoEventsAcrossRestarts(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	before, err := client.Get(ctx, "app/restarts/")
	must(t, "get", err)

	// The name of the last key ends in "true", which signals the watcher to stop.
	restarted, written := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(restarted)
		for _, name := range members.Names {
			if err := members.Restart(name); err != nil {
				t.Error(err)
			}
		}
	}()
	go func() {
		for number, last := 0, false; !last; number++ {
			select {
			case <-restarted:
				last = true
			default:
			}
			if err := create(ctx, client, fmt.Sprintf("app/restarts/%06d %v", number, last)); err != nil {
				written <- err
				return
			}
		}
		written <- nil
	}()
	t.Cleanup(func() { <-restarted })

	number := 0
	for key := range watchKeys(ctx, t, client, "app/restarts/", before.Header.Revision+1) {
		if key == fmt.Sprintf("app/restarts/%06d true", number) {
			break
		}
		expect(t, "the next key", key, fmt.Sprintf("app/restarts/%06d false", number))
		number++
	}
	must(t, "write", <-written)
}

// With only one of three members running, a call made with WithRequireLeader fails with ErrNoLeader. A watch without
// that option stays open until there is a leader again.
func TestRequireLeaderFailsWithoutQuorum(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer", members.Endpoints[0])
	restart := func() {
		for _, name := range members.Names[1:] {
			must(t, "restart", members.Restart(name))
		}
	}
	leaderWatch := client.Watch(clientv3.WithRequireLeader(ctx), "app/leader", clientv3.WithCreatedNotify())
	next(t, leaderWatch)
	plainWatch := client.Watch(ctx, "app/leader", clientv3.WithCreatedNotify())
	next(t, plainWatch)
	for _, name := range members.Names[1:] {
		// Keep the token alive on a slow machine, because the client cannot log in again without a quorum.
		_, err := client.Get(ctx, "app/leader", clientv3.WithSerializable())
		must(t, "serializable get", err)
		must(t, "kill", members.Kill(name))
	}
	t.Cleanup(func() {
		if t.Failed() {
			restart()
		}
	})
	response := <-leaderWatch
	if !errors.Is(response.Err(), rpctypes.ErrNoLeader) {
		t.Fatalf("watch without a leader: got %v, want %v", response.Err(), rpctypes.ErrNoLeader)
	}
	_, err := client.Get(clientv3.WithRequireLeader(ctx), "app/leader", clientv3.WithSerializable())
	if !errors.Is(err, rpctypes.ErrNoLeader) {
		t.Fatalf("get without a leader: got %v, want %v", err, rpctypes.ErrNoLeader)
	}

	restart()
	must(t, "write", create(ctx, client, "app/leader"))
	expect(t, "events on the watch that did not require a leader", len(next(t, plainWatch).Events), 1)
}
