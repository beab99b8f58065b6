package kubernetes

import (
	"context"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/storage"
)

// retryUntilSuccess retries call until it succeeds, as Kubernetes controllers do during a leader election.
func retryUntilSuccess(ctx context.Context, t *testing.T, what string, call func(context.Context) error) {
	t.Helper()
	for {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := call(attempt)
		cancel()
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

// The API server's watch cache survives a restart of each member, and a list includes every object created before it.
func TestCacheStaysConsistentAcrossRestarts(t *testing.T) {
	ctx, cached := testContext(t), newStore(t, "apiserver")
	cached.enableCache(ctx, t)
	for number, name := range members.Names {
		if err := members.Restart(name); err != nil {
			t.Fatal(err)
		}
		pod := &example.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprintf("pod-%d", number)}}
		retryUntilSuccess(ctx, t, "create", func(ctx context.Context) error {
			err := cached.Create(ctx, "/pods/default/"+pod.Name, pod, &example.Pod{}, 0)
			if storage.IsExist(err) {
				// An earlier attempt succeeded, but its response was lost.
				return nil
			}
			return err
		})
		found := &example.PodList{}
		retryUntilSuccess(ctx, t, "list", func(ctx context.Context) error {
			return cached.GetList(ctx, "/pods/", storage.ListOptions{Predicate: storage.Everything, Recursive: true}, found)
		})
		if len(found.Items) != number+1 {
			t.Fatalf("after the restart of %s: got %d pods, want %d", name, len(found.Items), number+1)
		}
	}
}
