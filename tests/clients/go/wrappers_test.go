package clients

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
)

// The client's namespace package confines keys and watches to a prefix.
func TestNamespace(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	namespaced := namespace.NewKV(client, "app/namespace/")
	watch := namespace.NewWatcher(client, "app/namespace/").Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	next(t, watch)
	_, err := namespaced.Put(ctx, "key", "value")
	must(t, "put", err)
	all, err := namespaced.Get(ctx, "", clientv3.WithPrefix())
	must(t, "get", err)
	expect(t, "keys in the namespace", pairs(all.Kvs), []string{"key=value"})
	expect(t, "event key in the namespace", string(next(t, watch).Events[0].Kv.Key), "key")
}

// The leasing package caches reads in the client. A cached key is invalidated before another client writes it.
func TestLeasing(t *testing.T) {
	ctx := testContext(t)
	open := func() clientv3.KV {
		cached, closeKV, err := leasing.NewKV(loginAs(t, "writer"), "app/leasing/", concurrency.WithTTL(5))
		must(t, "leasing", err)
		t.Cleanup(closeKV)
		return cached
	}
	first, second := open(), open()
	for _, value := range []string{"1", "2", "3"} {
		_, err := first.Put(ctx, "app/leased", value)
		must(t, "put", err)
		for _, reader := range []clientv3.KV{first, second} {
			read, err := reader.Get(ctx, "app/leased")
			must(t, "get", err)
			expect(t, "value read", pairs(read.Kvs), []string{"app/leased=" + value})
		}
	}
}

func TestMirror(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	_, err := client.Put(ctx, "app/mirror/1", "before")
	must(t, "put", err)
	syncer := mirror.NewSyncer(client, "app/mirror/", 0)
	base, failed := syncer.SyncBase(ctx)
	var copied []string
	for response := range base {
		copied = append(copied, pairs(response.Kvs)...)
	}
	must(t, "copy", <-failed)
	expect(t, "initial keys", copied, []string{"app/mirror/1=before"})
	updates := syncer.SyncUpdates(ctx)
	_, err = client.Put(ctx, "app/mirror/2", "after")
	must(t, "put", err)
	expect(t, "value of the update", string(next(t, updates).Events[0].Kv.Value), "after")
}

func TestQueue(t *testing.T) {
	client := loginAs(t, "writer")
	queue := recipe.NewQueue(client, "app/queue")
	taken := make(chan string)
	go func() {
		for range 2 {
			value, err := queue.Dequeue()
			if err != nil {
				value = err.Error()
			}
			taken <- value
		}
	}()
	for _, value := range []string{"first", "second"} {
		must(t, "enqueue", queue.Enqueue(value))
		expect(t, "dequeue", <-taken, value)
	}
}
