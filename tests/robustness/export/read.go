package export

import (
	"maps"
	"slices"

	"gatehouse.test/robustness/history"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// addRead exports a successful range, read-only transaction or Leader call.
func (e *exporter) addRead(call *history.Call) {
	op, reply := &call.Op, &call.Outcome.Reply
	header := e.at(reply.Revision)
	when, revision := during(call), op.Revision
	if isSerializable(op) {
		// The validators linearize every read. A serializable one may be stale, so its interval begins when its revision did.
		e.counts["exported: serializable reads"]++
		when.from = min(when.from, header.earliest)
		if revision <= 0 {
			revision = reply.Revision
		}
	} else {
		e.counts["exported: linearizable reads"]++
	}
	switch {
	case op.Do == "txn":
		request, response := e.transaction(op, reply, header.store, when)
		e.add(request, response, when)
	case op.Do == "leader":
		// The model has no create revisions, so it can confirm the leader's pair but not that it is the oldest.
		pairs := history.Reply{KVs: reply.KVs, Count: int64(len(reply.KVs))}
		for _, leader := range reply.KVs {
			e.addRange(&history.Op{Key: leader.Key}, &pairs, 0, reply.Revision, when)
		}
	default:
		e.addRange(op, reply, max(revision, 0), reply.Revision, when)
	}
}

// addRange exports a range at a revision, or at the newest one for 0, whose response has the revision header.
func (e *exporter) addRange(op *history.Op, reply *history.Reply, revision, header int64, when interval) {
	source := e.at(header)
	if revision != 0 {
		e.counts["exported: ranges at a given revision"]++
		source = e.at(revision)
	}
	options, result := e.rangeResult(op, reply, source.store)
	request := model.EtcdRequest{Type: model.Range, Range: &model.RangeRequest{RangeOptions: options, Revision: revision}}
	e.add(request, observed(model.EtcdResponse{Range: &result, Revision: header}), when)
}

// rangeResult converts a range that read from source. The model cannot sort, filter or only count. Such a request becomes a read
// of the whole range: the pairs that the response may omit come from source, and the observed pairs and count are validated.
func (e *exporter) rangeResult(op *history.Op, reply *history.Reply, source store) (model.RangeOptions, model.RangeResponse) {
	o := op.Options
	options := model.RangeOptions{Start: op.Key, End: exclusiveEnd(op.Key, op.RangeEnd), KeysOnly: o.KeysOnly}
	result := model.RangeResponse{KVs: keyValues(reply.KVs), Count: reply.Count}
	isSorted := o.Descending || o.SortBy != "" && o.SortBy != "key"
	isFiltered := op.CountOnly || o.MinModRevision|o.MaxModRevision|o.MinCreateRevision|o.MaxCreateRevision != 0
	if !isSorted && !isFiltered {
		options.Limit = max(op.Limit, 0)
		return options, result
	}
	e.counts["rewritten: sorted, filtered or counting ranges"]++
	pairs := map[string]model.KeyValue{}
	if isFiltered || op.Limit > 0 {
		for _, v := range source.find(op.Key, op.RangeEnd) {
			if o.KeysOnly {
				v.Value = value("")
			}
			pairs[v.Key] = v.KeyValue
		}
	}
	for _, pair := range result.KVs {
		pairs[pair.Key] = pair
	}
	result.KVs = []model.KeyValue{}
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		result.KVs = append(result.KVs, pairs[key])
	}
	return options, result
}

// isSerializable reports whether a member may answer a read from its own state. As in etcd, that includes a transaction that has
// only conditions.
func isSerializable(op *history.Op) bool {
	if op.Do != "txn" {
		return op.Serializable
	}
	return !slices.ContainsFunc(slices.Concat(op.Success, op.Failure), func(inner history.Op) bool { return !inner.Serializable })
}

// keyValues never returns nil, because the validators distinguish nil from an empty list.
func keyValues(pairs []history.Pair) []model.KeyValue {
	converted := []model.KeyValue{}
	for _, pair := range pairs {
		converted = append(converted, model.KeyValue{Key: pair.Key, ValueRevision: valueRevision(pair)})
	}
	return converted
}

func valueRevision(pair history.Pair) model.ValueRevision {
	return model.ValueRevision{Value: value(pair.Value), ModRevision: pair.ModRevision, Version: pair.Version}
}
