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
	{"get", adaptStorageTest(storagetesting.RunTestGet)},
	{"paginated list", adaptStorageTest(storagetesting.RunTestListPaging)},
	{"list namespaces", adaptStorageTest(storagetesting.RunTestNamespaceScopedList)},
	{"list one key", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGetListNonRecursive(ctx, t, s.incrementRevision, s)
	}},
	{"consistent list", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestConsistentList(ctx, t, s, s.incrementRevision, true, true, true)
	}},
	{"update with conflict", adaptStorageTest(storagetesting.RunTestGuaranteedUpdateWithConflict)},
	{"watch", adaptStorageTest(storagetesting.RunTestWatch)},
	{"watch from a revision", adaptStorageTest(storagetesting.RunTestWatchFromNonZero)},
	{"watch with delayed delivery", adaptStorageTest(storagetesting.RunTestDelayedWatchDelivery)},
}

func TestCache(t *testing.T) {
	for _, test := range cacheTests {
		t.Run(test.name, func(t *testing.T) {
			ctx := testContext(t)
			cached := newStore(t, "apiserver")
			cached.enableCache(ctx, t)
			test.run(ctx, t, cached)
		})
	}
}

// enableCache puts an API server watch cache in front of the store and waits until the cache is filled.
func (s *store) enableCache(ctx context.Context, t *testing.T) {
	t.Helper()
	watchCache, err := cacher.NewCacherFromConfig(cacher.Config{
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
	t.Cleanup(watchCache.Stop)
	if err := watchCache.Wait(ctx); err != nil {
		t.Fatalf("fill the cache: %v", err)
	}
	delegator := cacher.NewCacheDelegator(watchCache, s.Interface)
	t.Cleanup(delegator.Stop)
	s.Interface = delegator
}

func attributes(object runtime.Object) (labels.Set, fields.Set, error) {
	pod := object.(*example.Pod)
	return pod.Labels, fields.Set{
		"metadata.name": pod.Name, "metadata.namespace": pod.Namespace, "spec.nodeName": pod.Spec.NodeName,
	}, nil
}
