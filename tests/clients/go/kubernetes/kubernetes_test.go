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
	{"create", func(ctx context.Context, t *testing.T, s *store) { storagetesting.RunTestCreate(ctx, t, s, s.isStored) }},
	{"create with TTL", plain(storagetesting.RunTestCreateWithTTL)},
	{"create an existing key", plain(storagetesting.RunTestCreateWithKeyExist)},
	{"get", plain(storagetesting.RunTestGet)},

	{"delete", plain(storagetesting.RunTestUnconditionalDelete)},
	{"conditional delete", plain(storagetesting.RunTestConditionalDelete)},
	{"delete with conflict", plain(storagetesting.RunTestDeleteWithConflict)},
	{"delete with suggestion and conflict", plain(storagetesting.RunTestDeleteWithSuggestionAndConflict)},

	{"update", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGuaranteedUpdate(ctx, t, s, s.isStored)
	}},
	{"update with TTL", plain(storagetesting.RunTestGuaranteedUpdateWithTTL)},
	{"update with conflict", plain(storagetesting.RunTestGuaranteedUpdateWithConflict)},
	{"update with suggestion and conflict", plain(storagetesting.RunTestGuaranteedUpdateWithSuggestionAndConflict)},
	{"update data stored in an older format", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGuaranteedUpdateChecksStoredData(ctx, t, s)
	}},

	{"paginated list", plain(storagetesting.RunTestListPaging)},
	{"list a prefix", plain(storagetesting.RunTestGetListRecursivePrefix)},
	{"list namespaces", plain(storagetesting.RunTestNamespaceScopedList)},
	{"list one key", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestGetListNonRecursive(ctx, t, s.write, s)
	}},
	{"consistent list", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestConsistentList(ctx, t, s, s.write, false, true, false)
	}},
	{"list at a revision", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestListResourceVersionMatch(ctx, t, s)
	}},

	{"watch", plain(storagetesting.RunTestWatch)},
	{"watch a deletion", plain(storagetesting.RunTestDeleteTriggerWatch)},
	{"watch from a revision", plain(storagetesting.RunTestWatchFromNonZero)},
	{"watch with delayed delivery", plain(storagetesting.RunTestDelayedWatchDelivery)},
	{"watch with cancelled context", plain(storagetesting.RunTestWatchContextCancel)},
	{"watch namespaces", plain(storagetesting.RunTestNamespaceScopedWatch)},
	{"watch with initial events", plain(storagetesting.RunWatchSemanticInitialEventsExtended)},
	{"watch with progress notifications", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunOptionalTestProgressNotify(ctx, t, s, s.write)
	}},

	{"compact", func(ctx context.Context, t *testing.T, s *store) {
		storagetesting.RunTestCompactRevision(ctx, t, s, s.write, s.compact)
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
	for _, each := range storageTests {
		t.Run(each.name, func(t *testing.T) {
			each.run(patient(t), t, newStore(t, "apiserver"))
		})
	}
}

func plain(run func(context.Context, *testing.T, storage.Interface)) func(context.Context, *testing.T, *store) {
	return func(ctx context.Context, t *testing.T, s *store) { run(ctx, t, s) }
}

func TestUserWithoutPermissionIsDenied(t *testing.T) {
	ctx, strange := t.Context(), newStore(t, "stranger")
	pod := &example.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "pod"}}
	for what, err := range map[string]error{
		"create": strange.Create(ctx, "/pods/default/pod", pod, &example.Pod{}, 0),
		"get":    strange.Get(ctx, "/pods/default/pod", storage.GetOptions{}, &example.Pod{}),
		"list":   strange.GetList(ctx, "/pods/", storage.ListOptions{Predicate: storage.Everything, Recursive: true}, &example.PodList{}),
	} {
		if !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("%s without permission: got %v, want %v", what, err, rpctypes.ErrPermissionDenied)
		}
	}
}
