package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"gatehouse.test/clients/cluster"
)

// post calls the server's Lock or Election service over HTTP. The Go client does not use these services.
func post(ctx context.Context, token, path string, request map[string]any, result any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	call, err := http.NewRequestWithContext(ctx, http.MethodPost, members.Endpoints[0]+"/v3/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	call.Header.Set("Authorization", token)
	response, err := http.DefaultClient.Do(call)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}

// waitForQueue waits until the queue of a lock or an election has the given length.
func waitForQueue(ctx context.Context, t *testing.T, client *clientv3.Client, name string, length int64) {
	t.Helper()
	for {
		queue, err := client.Get(ctx, name+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		must(t, "get the queue", err)
		if queue.Count == length {
			return
		}
	}
}

// A lock taken through the Lock service and a lock taken with the Go client's Mutex exclude each other.
func TestLockServiceInteroperatesWithClientMutex(t *testing.T) {
	const name = "app/services/lock"
	ctx, client := testContext(t), loginAs(t, "writer")
	login, err := client.Authenticate(ctx, "writer", cluster.PasswordOf("writer"))
	must(t, "log in", err)
	lease, err := client.Grant(ctx, 600)
	must(t, "grant", err)

	mutex := concurrency.NewMutex(session(t, client), name)
	must(t, "lock", mutex.Lock(ctx))
	var locked struct{ Key []byte }
	done := make(chan error, 1)
	go func() {
		done <- post(ctx, login.Token, "lock/lock", map[string]any{"name": []byte(name), "lease": int64(lease.ID)}, &locked)
	}()
	waitForQueue(ctx, t, client, name, 2)
	select {
	case err := <-done:
		t.Fatalf("Lock returned while the mutex was still held: %v", err)
	default:
	}
	must(t, "unlock", mutex.Unlock(ctx))
	must(t, "lock through the service", <-done)
	expect(t, "the key of the lock", string(locked.Key), fmt.Sprintf("%s/%x", name, int64(lease.ID)))

	if err := mutex.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		t.Fatalf("TryLock on a lock held through the service: got %v, want %v", err, concurrency.ErrLocked)
	}
	must(t, "unlock through the service", post(ctx, login.Token, "lock/unlock", map[string]any{"key": locked.Key}, &struct{}{}))
	must(t, "lock", mutex.Lock(ctx))
}

// Candidates that use the Election service and candidates that use the Go client take part in the same election.
func TestElectionServiceInteroperatesWithClientElection(t *testing.T) {
	const name = "app/services/election"
	ctx, client := testContext(t), loginAs(t, "writer")
	login, err := client.Authenticate(ctx, "writer", cluster.PasswordOf("writer"))
	must(t, "log in", err)
	lease, err := client.Grant(ctx, 600)
	must(t, "grant", err)

	var campaign struct{ Leader map[string]any }
	request := map[string]any{"name": []byte(name), "lease": int64(lease.ID), "value": []byte("service")}
	must(t, "campaign through the service", post(ctx, login.Token, "election/campaign", request, &campaign))
	election := concurrency.NewElection(session(t, client), name)
	leader, err := election.Leader(ctx)
	must(t, "leader", err)
	expect(t, "the leader", string(leader.Kvs[0].Value), "service")

	elected := make(chan error, 1)
	go func() { elected <- election.Campaign(ctx, "client") }()
	waitForQueue(ctx, t, client, name, 2)
	must(t, "resign through the service", post(ctx, login.Token, "election/resign", map[string]any{"leader": campaign.Leader}, &struct{}{}))
	must(t, "campaign", <-elected)
	var seen struct{ KV struct{ Value []byte } }
	must(t, "leader", post(ctx, login.Token, "election/leader", map[string]any{"name": []byte(name)}, &seen))
	expect(t, "leader reported by the service", string(seen.KV.Value), "client")
}
