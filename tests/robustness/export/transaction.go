package export

import (
	"slices"

	"gatehouse.test/robustness/history"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// flattener turns the executed branches of a request into one list of operations of etcd's model, with their observed results.
type flattener struct {
	*exporter
	before  store
	when    interval
	ops     []model.EtcdOperation
	results []model.EtcdOperationResult
	// contradicted is set if the response describes other branches than those that the conditions select.
	contradicted bool
}

// transaction converts a put, delete or transaction that ran on the store before. If reply is nil, only the writes are converted
// and the response is meaningless.
func (e *exporter) transaction(op *history.Op, reply *history.Reply, before store, when interval) (model.EtcdRequest, model.MaybeEtcdResponse) {
	f := flattener{exporter: e, before: before, when: when, results: []model.EtcdOperationResult{}}
	f.flatten(op, reply)

	txn := model.TxnRequest{OperationsOnSuccess: f.ops}
	failure := false
	if conditions, ok := modelConditions(op.Compare); ok {
		txn.Conditions = conditions
		if !before.holds(op.Compare) {
			txn.OperationsOnSuccess, txn.OperationsOnFailure, failure = nil, f.ops, true
		}
	} else {
		e.counts["rewritten: conditions evaluated on the log"]++
	}
	request := model.EtcdRequest{Type: model.Txn, Txn: &txn}
	if reply == nil || f.contradicted {
		return request, impossible("the response describes another branch")
	}
	return request, observed(model.EtcdResponse{
		Txn:      &model.TxnResponse{Failure: failure, Results: f.results},
		Revision: reply.Revision,
	})
}

func (f *flattener) flatten(op *history.Op, reply *history.Reply) {
	switch op.Do {
	case "txn":
		f.branch(op, reply)
	case "put", "put-with":
		f.previousPairs(op, reply)
		f.put(op)
	case "delete":
		f.previousPairs(op, reply)
		f.delete(op, reply)
	default:
		f.get(op, reply)
	}
}

// branch evaluates the conditions on the store before the outermost transaction, as etcd does for nested ones too.
func (f *flattener) branch(op *history.Op, reply *history.Reply) {
	succeeded, ops := f.before.holds(op.Compare), op.Failure
	if succeeded {
		ops = op.Success
	}
	if reply != nil && (reply.Succeeded != succeeded || len(reply.Responses) != len(ops)) {
		f.contradicted, reply = true, nil
	}
	for position, inner := range ops {
		if inner.Do == "txn" {
			f.counts["rewritten: nested transactions"]++
		}
		var innerReply *history.Reply
		if reply != nil {
			innerReply = &reply.Responses[position]
		}
		f.flatten(&inner, innerReply)
	}
}

// previousPairs expresses prev_kv as a range before the write.
func (f *flattener) previousPairs(op *history.Op, reply *history.Reply) {
	if reply != nil && op.PrevKV {
		options := model.RangeOptions{Start: op.Key, End: exclusiveEnd(op.Key, op.RangeEnd)}
		f.appendRange(options, model.RangeResponse{KVs: keyValues(reply.KVs), Count: int64(len(reply.KVs))})
	}
}

func (f *flattener) put(op *history.Op) {
	put := model.PutOptions{Key: op.Key, Value: value(op.Value), LeaseID: op.Lease}
	for _, old := range f.before.find(op.Key, "") {
		if op.Options.IgnoreValue {
			put.Value = old.Value
		}
		if op.Options.IgnoreLease {
			put.LeaseID = old.lease
		}
	}
	f.append(model.EtcdOperation{Type: model.PutOperation, Put: put}, model.EtcdOperationResult{})
}

// delete expresses a range delete as one delete for each key that the range holds.
func (f *flattener) delete(op *history.Op, reply *history.Reply) {
	keys := []string{op.Key}
	if op.RangeEnd != "" {
		f.counts["rewritten: range deletes"]++
		keys = nil
		for _, v := range f.current().find(op.Key, op.RangeEnd) {
			keys = append(keys, v.Key)
		}
		if len(keys) == 0 {
			// The empty key never exists. Its delete carries the observed count.
			keys = []string{""}
		}
	}
	for position, key := range keys {
		result := model.EtcdOperationResult{Deleted: 1}
		if position == 0 && reply != nil {
			result.Deleted = reply.Count - int64(len(keys)-1)
		}
		f.append(model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: key}}, result)
	}
}

func (f *flattener) get(op *history.Op, reply *history.Reply) {
	switch {
	case reply == nil:
	case op.Revision > 0:
		// A range in a transaction of the model has no revision, so this one becomes a read just before the transaction.
		f.addRange(op, reply, op.Revision, f.before.state.Revision, f.when)
	default:
		f.appendRange(f.rangeResult(op, reply, f.current()))
	}
}

// current returns the store after the operations so far.
func (f *flattener) current() store {
	return f.before.apply(model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: f.ops}})
}

func (f *flattener) appendRange(options model.RangeOptions, result model.RangeResponse) {
	f.append(model.EtcdOperation{Type: model.RangeOperation, Range: options}, model.EtcdOperationResult{RangeResponse: result})
}

func (f *flattener) append(op model.EtcdOperation, result model.EtcdOperationResult) {
	f.ops = append(f.ops, op)
	f.results = append(f.results, result)
}

// isReadOnly reports whether no branch of a transaction writes.
func isReadOnly(op *history.Op) bool {
	return !slices.ContainsFunc(slices.Concat(op.Success, op.Failure), func(inner history.Op) bool {
		return inner.Do != "get" && inner.Do != "get-with" && (inner.Do != "txn" || !isReadOnly(&inner))
	})
}

// value keeps the whole text instead of etcd's hash of it, because conditions compare values by order.
func value(text string) model.ValueOrHash {
	return model.ValueOrHash{Value: text}
}
