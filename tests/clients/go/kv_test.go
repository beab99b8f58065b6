package clients

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func pairs(found []*mvccpb.KeyValue) (pairs []string) {
	for _, kv := range found {
		pairs = append(pairs, string(kv.Key)+"="+string(kv.Value))
	}
	return pairs
}

func TestPutGetDelete(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	first, err := client.Put(ctx, "app/kv/a", "1")
	must(t, "put", err)
	for _, pair := range [][2]string{{"app/kv/b", "2"}, {"app/kv/c", "3"}} {
		_, err := client.Put(ctx, pair[0], pair[1])
		must(t, "put", err)
	}
	second, err := client.Put(ctx, "app/kv/a", "4", clientv3.WithPrevKV())
	must(t, "put again", err)
	expect(t, "previous value", string(second.PrevKv.Value), "1")

	for _, query := range []struct {
		what    string
		key     string
		options []clientv3.OpOption
		want    []string
	}{
		{"one key", "app/kv/a", nil, []string{"app/kv/a=4"}},
		{"a missing key", "app/kv/none", nil, nil},
		{"an older revision", "app/kv/a", []clientv3.OpOption{clientv3.WithRev(first.Header.Revision)}, []string{"app/kv/a=1"}},
		{"a prefix", "app/kv/", []clientv3.OpOption{clientv3.WithPrefix()}, []string{"app/kv/a=4", "app/kv/b=2", "app/kv/c=3"}},
		{"a range", "app/kv/a", []clientv3.OpOption{clientv3.WithRange("app/kv/c")}, []string{"app/kv/a=4", "app/kv/b=2"}},
		{"keys only", "app/kv/b", []clientv3.OpOption{clientv3.WithKeysOnly()}, []string{"app/kv/b="}},
		{"the last modified key", "app/kv/", clientv3.WithLastRev(), []string{"app/kv/a=4"}},
		{"the first created key", "app/kv/", clientv3.WithFirstCreate(), []string{"app/kv/a=4"}},
		{
			"sorted by descending value", "app/kv/",
			[]clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortDescend)},
			[]string{"app/kv/a=4", "app/kv/c=3", "app/kv/b=2"},
		},
		{
			"a minimum mod revision", "app/kv/",
			[]clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithMinModRev(second.Header.Revision)},
			[]string{"app/kv/a=4"},
		},
	} {
		response, err := client.Get(ctx, query.key, query.options...)
		must(t, query.what, err)
		expect(t, query.what, pairs(response.Kvs), query.want)
	}

	page, err := client.Get(ctx, "app/kv/", clientv3.WithPrefix(), clientv3.WithLimit(2))
	must(t, "get with a limit", err)
	expect(t, "number of keys, More and Count with a limit", []any{len(page.Kvs), page.More, page.Count}, []any{2, true, int64(3)})

	deleted, err := client.Delete(ctx, "app/kv/", clientv3.WithPrefix(), clientv3.WithPrevKV())
	must(t, "delete", err)
	expect(t, "deleted keys", pairs(deleted.PrevKvs), []string{"app/kv/a=4", "app/kv/b=2", "app/kv/c=3"})
}

func TestRequestsWithoutPermissionAreDenied(t *testing.T) {
	ctx, writer, otherUser := testContext(t), loginAs(t, "writer"), loginAs(t, "stranger")
	_, err := writer.Put(ctx, "app/kept", "mine")
	must(t, "put", err)
	for what, call := range map[string]clientv3.Op{
		"get":               clientv3.OpGet("app/kept"),
		"get a wider range": clientv3.OpGet("other/", clientv3.WithFromKey()),
		"put":               clientv3.OpPut("app/kept", "theirs"),
		"delete":            clientv3.OpDelete("app/kept"),
		"transaction": clientv3.OpTxn(nil, []clientv3.Op{
			clientv3.OpPut("other/kept", "theirs"), clientv3.OpPut("app/kept", "theirs"),
		}, nil),
	} {
		if _, err := otherUser.Do(ctx, call); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("%s without permission: got %v, want %v", what, err, rpctypes.ErrPermissionDenied)
		}
	}
	kept, err := writer.Get(ctx, "app/kept")
	must(t, "get", err)
	expect(t, "key after the denied requests", pairs(kept.Kvs), []string{"app/kept=mine"})
	partial, err := otherUser.Get(ctx, "other/kept")
	must(t, "get", err)
	expect(t, "permitted write of the denied transaction", pairs(partial.Kvs), []string(nil))
}
