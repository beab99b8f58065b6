// Package kubernetes tests the server as the storage backend of Kubernetes, using the API server's own storage layer
// and Kubernetes' tests for storage backends.
package kubernetes

import (
	"bytes"
	"context"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"k8s.io/apimachinery/pkg/api/apitesting"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/utils/clock"

	"gatehouse.test/clients/cluster"
)

const (
	// compactedKey is the key through which the API servers of a cluster coordinate compaction.
	compactedKey = "compact_rev_key"
	// valuePrefix is the prefix that the transformer adds to every stored value.
	valuePrefix = "stored: "
)

// members is the cluster that all tests share, with auth enabled. The user `apiserver` has the permissions that an API
// server needs, and the user `stranger` has none of them.
var members *cluster.Cluster

func TestMain(m *testing.M) {
	os.Exit(cluster.Run(func(started *cluster.Cluster) int {
		members = started
		return m.Run()
	}, map[string][]string{"apiserver": {"/registry/", compactedKey}, "stranger": {"/other/"}},
		"--bcrypt-cost=4", "--experimental-watch-progress-notify-interval=1s"))
}

func connect(t *testing.T, user string) *kubernetes.Client {
	t.Helper()
	client, err := kubernetes.New(members.Config(user))
	if err != nil {
		t.Fatalf("log in as %s: %v", user, err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// testContext returns a context with the timeout for a whole test, including its parallel subtests.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), cluster.TestTimeout)
	t.Cleanup(cancel)
	return ctx
}

func newPod() runtime.Object     { return &example.Pod{} }
func newPodList() runtime.Object { return &example.PodList{} }

// newStore returns a store for pods, under a registry prefix that is unique to the test.
func newStore(t *testing.T, user string) *store {
	t.Helper()
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, metav1.SchemeGroupVersion)
	utilruntime.Must(example.AddToScheme(scheme))
	utilruntime.Must(examplev1.AddToScheme(scheme))
	codec := apitesting.TestCodec(serializer.NewCodecFactory(scheme), examplev1.SchemeGroupVersion)

	client := connect(t, user)
	compactor := etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil)
	t.Cleanup(compactor.Stop)
	transformer := &transformer{}
	transformer.use(storagetesting.NewPrefixTransformer([]byte(valuePrefix), false))
	// Objects created within the reuse duration share a lease. The tests wait for leases to expire, so keep the duration
	// short.
	leases := etcd3.NewDefaultLeaseManagerConfig()
	leases.ReuseDurationSeconds = 1
	prefix := "/registry/" + t.Name()
	versioner := storage.APIObjectVersioner{}
	opened, err := etcd3.New(client, compactor, codec,
		newPod, newPodList, prefix, "/pods/", schema.GroupResource{Resource: "pods"},
		transformer, leases, etcd3.NewDefaultDecoder(codec, versioner), versioner)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(opened.Close)
	return &store{Interface: opened, client: client.Client, codec: codec, prefix: prefix, transformer: transformer}
}

// store is the storage.Interface that Kubernetes' tests require, together with its underlying client.
type store struct {
	storage.Interface
	client      *clientv3.Client
	codec       runtime.Codec
	prefix      string
	transformer *transformer
}

// assertStored asserts that an object is stored under the key that an API server would use, with the transformer's prefix
// on its value.
func (s *store) assertStored(ctx context.Context, t *testing.T, key string) {
	t.Helper()
	found, err := s.client.Get(ctx, s.prefix+key)
	if err != nil {
		t.Fatal(err)
	}
	if len(found.Kvs) != 1 || !bytes.HasPrefix(found.Kvs[0].Value, []byte(valuePrefix)) {
		t.Fatalf("%s: got %v, want one value that starts with %q", s.prefix+key, found.Kvs, valuePrefix)
	}
}

// incrementRevision increments the cluster's revision and returns the new revision.
func (s *store) incrementRevision(ctx context.Context, t *testing.T) int64 {
	t.Helper()
	written, err := s.client.Put(ctx, "/registry/revision", "")
	if err != nil {
		t.Fatal(err)
	}
	return written.Header.Revision
}

// compact runs the API server's periodic compaction once, as root, and waits until the store has observed it.
func (s *store) compact(ctx context.Context, t *testing.T, resourceVersion string) {
	t.Helper()
	wanted, err := s.Versioner().ParseResourceVersion(resourceVersion)
	if err != nil {
		t.Fatal(err)
	}
	admin := connect(t, "root").Client
	// If there was an earlier compaction, the first call only returns the current version of the compaction key, so retry.
	for version, compacted := int64(0), int64(0); compacted < int64(wanted); {
		if version, _, compacted, err = etcd3.Compact(ctx, admin, version, int64(wanted)); err != nil {
			t.Fatalf("compact: %v", err)
		}
	}
	for s.CompactRevision() < int64(wanted) {
		select {
		case <-ctx.Done():
			t.Fatalf("the store did not observe the compaction: %v", ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}
