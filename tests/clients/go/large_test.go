package clients

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Values that each fit in a request can be read in a response, and in watch events, larger than the request size limit.
func TestLargeValues(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	const keys, size = 8, 1 << 20
	value := string(bytes.Repeat([]byte("x"), size))
	started, err := client.Get(ctx, "app/large/")
	must(t, "get", err)
	for number := range keys {
		_, err := client.Put(ctx, fmt.Sprintf("app/large/%d", number), value)
		must(t, "put", err)
	}
	// Exceed the server's limit with less than two full values, because the client itself rejects a request of that size.
	if _, err := client.Put(ctx, "app/large/too", value+value[size/4:]); !errors.Is(err, rpctypes.ErrRequestTooLarge) {
		t.Fatalf("oversized put: got %v, want %v", err, rpctypes.ErrRequestTooLarge)
	}

	all, err := client.Get(ctx, "app/large/", clientv3.WithPrefix())
	must(t, "get", err)
	expect(t, "keys in one response", len(all.Kvs), keys)
	for name, options := range map[string][]clientv3.OpOption{
		"unfragmented": nil,
		"fragmented":   {clientv3.WithFragment()},
	} {
		seen := 0
		watch := client.Watch(ctx, "app/large/", append(options, clientv3.WithPrefix(), clientv3.WithRev(started.Header.Revision+1))...)
		for seen < keys {
			for _, event := range next(t, watch).Events {
				expect(t, "key of the next event, "+name, string(event.Kv.Key), fmt.Sprintf("app/large/%d", seen))
				expect(t, "value size", len(event.Kv.Value), size)
				seen++
			}
		}
	}
	_, err = client.Delete(ctx, "app/large/", clientv3.WithPrefix())
	must(t, "delete", err)
}
