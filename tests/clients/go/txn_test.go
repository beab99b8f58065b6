package clients

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestTxnComparisons(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	lease, err := client.Grant(ctx, 600)
	must(t, "grant", err)
	created, err := client.Put(ctx, "app/txn/key", "m", clientv3.WithLease(lease.ID))
	must(t, "put", err)
	revision, read := created.Header.Revision, clientv3.OpGet("app/txn/key")
	for _, test := range []struct {
		comparison clientv3.Cmp
		want       bool
	}{
		{clientv3.Compare(clientv3.Value("app/txn/key"), "=", "m"), true},
		{clientv3.Compare(clientv3.Value("app/txn/key"), ">", "m"), false},
		{clientv3.Compare(clientv3.Value("app/txn/key"), "<", "n"), true},
		{clientv3.Compare(clientv3.Value("app/txn/none"), "!=", "m"), false},
		{clientv3.Compare(clientv3.Version("app/txn/key"), "=", 1), true},
		{clientv3.Compare(clientv3.Version("app/txn/none"), "=", 0), true},
		{clientv3.Compare(clientv3.CreateRevision("app/txn/key"), "=", revision), true},
		{clientv3.Compare(clientv3.ModRevision("app/txn/key"), ">", revision), false},
		{clientv3.Compare(clientv3.LeaseValue("app/txn/key"), "=", lease.ID), true},
		{clientv3.Compare(clientv3.Version("app/txn/"), ">", 0).WithPrefix(), true},
	} {
		// Both branches contain a read, because a transaction without operations may be served by a lagging member.
		response, err := client.Txn(ctx).If(test.comparison).Then(read).Else(read).Commit()
		must(t, "transaction", err)
		if response.Succeeded != test.want {
			t.Errorf("%v: got %v, want %v", test.comparison, response.Succeeded, test.want)
		}
	}
}

func TestTxnRunsBranchSelectedByComparison(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	const key = "app/txn/swap"
	swap := func(from, to string) *clientv3.TxnResponse {
		response, err := client.Txn(ctx).
			If(clientv3.Compare(clientv3.Value(key), "=", from)).
			Then(clientv3.OpPut(key, to), clientv3.OpTxn(
				// All comparisons, including nested ones, are evaluated before any write.
				[]clientv3.Cmp{clientv3.Compare(clientv3.Value(key), "=", from)},
				[]clientv3.Op{clientv3.OpGet(key)},
				[]clientv3.Op{clientv3.OpDelete("app/txn/other")},
			)).
			Else(clientv3.OpGet(key)).
			Commit()
		must(t, "transaction", err)
		return response
	}
	_, err := client.Put(ctx, key, "old")
	must(t, "put", err)
	done := swap("old", "new")
	expect(t, "success", done.Succeeded, true)
	nested := done.Responses[1].GetResponseTxn()
	expect(t, "value read by the nested transaction", pairs(nested.Responses[0].GetResponseRange().Kvs), []string{key + "=new"})
	failed := swap("old", "newer")
	expect(t, "success", failed.Succeeded, false)
	expect(t, "value read by the else branch", pairs(failed.Responses[0].GetResponseRange().Kvs), []string{key + "=new"})
}

func TestInvalidTxnIsRejected(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	var many []clientv3.Op
	for number := range 129 {
		many = append(many, clientv3.OpPut(fmt.Sprintf("app/txn/many/%d", number), ""))
	}
	for what, test := range map[string]struct {
		operations []clientv3.Op
		want       error
	}{
		"one key twice":       {[]clientv3.Op{clientv3.OpPut("app/txn/x", "1"), clientv3.OpPut("app/txn/x", "2")}, rpctypes.ErrDuplicateKey},
		"too many operations": {many, rpctypes.ErrTooManyOps},
	} {
		if _, err := client.Txn(ctx).Then(test.operations...).Commit(); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", what, err, test.want)
		}
	}
}
