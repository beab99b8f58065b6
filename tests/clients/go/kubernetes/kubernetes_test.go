package kubernetes

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/storage"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// storageTests lists Kubernetes' own storage tests, except those that require a response within a fraction of a second.
var storageTests = []struct {
	name string
	run  func(context.Context, *testing.T, *store)
}{
	{"create", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestCreate(ctx, t, s, s.assertStored)
	}},
	{"create with TTL", adaptStorageTest(storagetesting.RunTestCreateWithTTL)},
	{"create an existing key", adaptStorageTest(storagetesting.RunTestCreateWithKeyExist)},
	{"get", adaptStorageTest(storagetesting.RunTestGet)},

	{"delete", adaptStorageTest(storagetesting.RunTestUnconditionalDelete)},
	{"conditional delete", adaptStorageTest(storagetesting.RunTestConditionalDelete)},
	{"delete with conflict", adaptStorageTest(storagetesting.RunTestDeleteWithConflict)},
	{"delete with suggestion and conflict", adaptStorageTest(storagetesting.RunTestDeleteWithSuggestionAndConflict)},

	{"update", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGuaranteedUpdate(ctx, t, s, s.assertStored)
	}},
	{"update with TTL", adaptStorageTest(storagetesting.RunTestGuaranteedUpdateWithTTL)},
	{"update with conflict", adaptStorageTest(storagetesting.RunTestGuaranteedUpdateWithConflict)},
	{"update with suggestion and conflict", adaptStorageTest(storagetesting.RunTestGuaranteedUpdateWithSuggestionAndConflict)},
	{"update data stored in an older format", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGuaranteedUpdateChecksStoredData(ctx, t, s)
	}},

	{"paginated list", adaptStorageTest(storagetesting.RunTestListPaging)},
	{"list a prefix", adaptStorageTest(storagetesting.RunTestGetListRecursivePrefix)},
	{"list namespaces", adaptStorageTest(storagetesting.RunTestNamespaceScopedList)},
	{"list one key", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGetListNonRecursive(ctx, t, s.incrementRevision, s)
	}},
	{"consistent list", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestConsistentList(ctx, t, s, s.incrementRevision, false, true, false)
	}},
	{"list at a revision", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestListResourceVersionMatch(ctx, t, s)
	}},

	{"watch", adaptStorageTest(storagetesting.RunTestWatch)},
	{"watch a deletion", adaptStorageTest(storagetesting.RunTestDeleteTriggerWatch)},
	{"watch from a revision", adaptStorageTest(storagetesting.RunTestWatchFromNonZero)},
	{"watch with delayed delivery", adaptStorageTest(storagetesting.RunTestDelayedWatchDelivery)},
	{"watch with cancelled context", adaptStorageTest(storagetesting.RunTestWatchContextCancel)},
	{"watch namespaces", adaptStorageTest(storagetesting.RunTestNamespaceScopedWatch)},
	{"watch with initial events", adaptStorageTest(storagetesting.RunWatchSemanticInitialEventsExtended)},
	{"watch with progress notifications", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunOptionalTestProgressNotify(ctx, t, s, s.incrementRevision)
	}},

	{"compact", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestCompactRevision(ctx, t, s, s.incrementRevision, s.compact)
	}},
	{"list with all options after a compaction", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestList(ctx, t, s, s.compact, false, storagetesting.NewKubernetesRecorder(nil))
	}},
	{"paginated list across a compaction", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestListInconsistentContinuation(ctx, t, s, s.compact)
	}},
	{"watch across a compaction", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestWatchFromZero(ctx, t, s, s.compact)
	}},
}

// Each subtest gets a new store with its own key prefix.
func TestStorage(t *testing.T) {
	for _, test := range storageTests {
		t.Run(test.name, func(t *testing.T) {
			test.run(testContext(t), t, newStore(t, "apiserver"))
		})
	}
}

func adaptStorageTest(run func(context.Context, *testing.T, storage.Interface)) func(context.Context, *testing.T, *store) {
	return func(ctx context.Context, t *testing.T, s *store) { run(ctx, t, s) }
}

func TestUserWithoutPermissionIsDenied(t *testing.T) {
	ctx, unauthorised := t.Context(), newStore(t, "stranger")
	pod := &example.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "pod"}}
	for what, err := range map[string]error{
		"create": unauthorised.Create(ctx, "/pods/default/pod", pod, &example.Pod{}, 0),
		"get":    unauthorised.Get(ctx, "/pods/default/pod", storage.GetOptions{}, &example.Pod{}),
		"list":   unauthorised.GetList(ctx, "/pods/", storage.ListOptions{Predicate: storage.Everything, Recursive: true}, &example.PodList{}),
	} {
		if !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("%s without permission: got %v, want %v", what, err, rpctypes.ErrPermissionDenied)
		}
	}
}
