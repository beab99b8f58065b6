package kubernetes

import (
	"context"
	"testing"

	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/utils/clock"
)

// cacheTests lists Kubernetes' own tests for the watch cache of the API server. A single watch fills the cache. The
// cache serves a consistent read once a progress notification shows that the watch is up to date.
var cacheTests = []struct {
	name string
	run  func(context.Context, *testing.T, *store)
}{
	{"get", plain(storagetesting.RunTestGet)},
	{"paginated list", plain(storagetesting.RunTestListPaging)},
	{"list namespaces", plain(storagetesting.RunTestNamespaceScopedList)},
	{"list one key", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGetListNonRecursive(ctx, t, s.write, s)
	}},
	{"consistent list", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestConsistentList(ctx, t, s, s.write, true, true, true)
	}},
	{"update with conflict", plain(storagetesting.RunTestGuaranteedUpdateWithConflict)},
	{"watch", plain(storagetesting.RunTestWatch)},
	{"watch from a revision", plain(storagetesting.RunTestWatchFromNonZero)},
	{"watch with delayed delivery", plain(storagetesting.RunTestDelayedWatchDelivery)},
}

func TestCache(t *testing.T) {
	for _, each := range cacheTests {
		t.Run(each.name, func(t *testing.T) {
			ctx := patient(t)
			cached := newStore(t, "apiserver")
			cached.cache(ctx, t)
			each.run(ctx, t, cached)
		})
	}
}

// cache puts an API server watch cache in front of the store and waits until the cache is filled.
func (s *store) cache(ctx context.Context, t *testing.T) {
	t.Helper()
	filled, err := cacher.NewCacherFromConfig(cacher.Config{
		Storage:             s.Interface,
		Versioner:           s.Versioner(),
		GroupResource:       schema.GroupResource{Resource: "pods"},
		EventsHistoryWindow: cacher.DefaultEventFreshDuration,
		ResourcePrefix:      "/pods/",
		KeyFunc:             func(pod runtime.Object) (string, error) { return storage.NamespaceKeyFunc("/pods/", pod) },
		GetAttrsFunc:        attributes,
		NewFunc:             newPod,
		NewListFunc:         newPodList,
		Codec:               s.codec,
		Clock:               clock.RealClock{},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(filled.Stop)
	if err := filled.Wait(ctx); err != nil {
		t.Fatalf("fill the cache: %v", err)
	}
	through := cacher.NewCacheDelegator(filled, s.Interface)
	t.Cleanup(through.Stop)
	s.Interface = through
}

func attributes(object runtime.Object) (labels.Set, fields.Set, error) {
	pod := object.(*example.Pod)
	return pod.Labels, fields.Set{
		"metadata.name": pod.Name, "metadata.namespace": pod.Namespace, "spec.nodeName": pod.Spec.NodeName,
	}, nil
}
