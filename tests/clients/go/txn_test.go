package clients

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestTxnComparisons(t *testing.T) {
	ctx, client := patient(t), as(t, "writer")
	lease, err := client.Grant(ctx, 600)
	must(t, "grant", err)
	created, err := client.Put(ctx, "app/txn/key", "m", clientv3.WithLease(lease.ID))
	must(t, "put", err)
	revision, read := created.Header.Revision, clientv3.OpGet("app/txn/key")
	for _, each := range []struct {
		comparison clientv3.Cmp
		holds      bool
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
		answer, err := client.Txn(ctx).If(each.comparison).Then(read).Else(read).Commit()
		must(t, "transaction", err)
		if answer.Succeeded != each.holds {
			t.Errorf("%v: got %v, want %v", each.comparison, answer.Succeeded, each.holds)
		}
	}
}

func TestTxnRunsBranchSelectedByComparison(t *testing.T) {
	ctx, client := patient(t), as(t, "writer")
	const key = "app/txn/swap"
	swap := func(from, to string) *clientv3.TxnResponse {
		answer, err := client.Txn(ctx).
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
		return answer
	}
	_, err := client.Put(ctx, key, "old")
	must(t, "put", err)
	done := swap("old", "new")
	expect(t, "success", done.Succeeded, true)
	within := done.Responses[1].GetResponseTxn()
	expect(t, "value read by the nested transaction", pairs(within.Responses[0].GetResponseRange().Kvs), []string{key + "=new"})
	refused := swap("old", "newer")
	expect(t, "success", refused.Succeeded, false)
	expect(t, "value read by the else branch", pairs(refused.Responses[0].GetResponseRange().Kvs), []string{key + "=new"})
}

func TestInvalidTxnIsRejected(t *testing.T) {
	ctx, client := patient(t), as(t, "writer")
	var many []clientv3.Op
	for number := range 129 {
		many = append(many, clientv3.OpPut(fmt.Sprintf("app/txn/many/%d", number), ""))
	}
	for what, mistake := range map[string]struct {
		operations []clientv3.Op
		want       error
	}{
		"one key twice":       {[]clientv3.Op{clientv3.OpPut("app/txn/x", "1"), clientv3.OpPut("app/txn/x", "2")}, rpctypes.ErrDuplicateKey},
		"too many operations": {many, rpctypes.ErrTooManyOps},
	} {
		if _, err := client.Txn(ctx).Then(mistake.operations...).Commit(); !errors.Is(err, mistake.want) {
			t.Errorf("%s: got %v, want %v", what, err, mistake.want)
		}
	}
}
