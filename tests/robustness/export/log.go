package export

import (
	"fmt"
	"slices"
	"strings"

	"gatehouse.test/robustness/history"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// keyKinds lists the kinds of log entries that change the key-value store on behalf of a call.
var keyKinds = []string{"put", "delete", "txn", "compact", "lease-grant", "lease-revoke"}

// writeOps lists the calls that cause such entries.
var writeOps = append([]string{"put-with"}, keyKinds...)

// write is a log entry in the terms of etcd's model.
type write struct {
	request model.EtcdRequest
	// response is nil if no client received the entry's result.
	response *model.MaybeEtcdResponse
}

// addLog exports every log entry that concerns keys, both as a committed request and as an operation.
func (e *exporter) addLog() error {
	current := e.at(1).store
	intervals := entryIntervals(e.history)
	previous := int64(1)
	for position, entry := range e.history.Log {
		w, err := e.translate(entry, current, previous)
		if err != nil {
			return err
		}
		previous = entry.Revision
		if w == nil {
			continue
		}
		e.addWrite(entry, w, intervals[position])
		next := current.apply(w.request)
		if next.state.Revision != current.state.Revision {
			e.revisions = append(e.revisions, revision{next, intervals[position].from})
		}
		current = next
	}
	return nil
}

func (e *exporter) addWrite(entry *history.Entry, w *write, when interval) {
	e.committed = append(e.committed, w.request)
	call := entry.Call
	switch {
	case call != nil && e.exported[call]:
		e.add(w.request, impossible("call %d was applied twice", call.Number), when)
	case w.response != nil:
		e.counts["exported: writes with a response"]++
		// A shorter interval cannot make a wrong history pass, and it keeps the search short.
		e.add(w.request, *w.response, interval{min(when.from, call.Returned), call.Returned})
	case w.request.Type == model.Compact:
		e.counts["exported: writes by their effect only"]++
		e.add(w.request, model.MaybeEtcdResponse{Persisted: true}, when)
	default:
		e.counts["exported: writes by their effect only"]++
		e.add(w.request, model.MaybeEtcdResponse{Persisted: true, PersistedRevision: entry.Revision}, when)
	}
	e.exported[call] = true
}

// entryIntervals bounds the time at which each entry took effect: after the calls of all entries up to it had begun, and before
// any entry from it on was acknowledged.
func entryIntervals(h *history.History) []interval {
	intervals := make([]interval, len(h.Log))
	from, to := int64(2), h.End
	for position, entry := range h.Log {
		if entry.Call != nil {
			from = max(from, entry.Call.Invoked)
		}
		intervals[position].from = from
	}
	for position, entry := range slices.Backward(h.Log) {
		if entry.Call != nil && entry.Call.Outcome.IsOK() {
			to = min(to, entry.Call.Returned)
		}
		intervals[position].to = to
	}
	// An entry also took effect after every linearizable read that returned an older revision had begun. The validator would
	// find that out itself, but only after it had tried every order of the serializable reads of the entry's revision.
	for _, call := range h.Calls {
		if isRange := call.Op.Do == "get" || call.Op.Do == "get-with"; !isRange || call.Op.Serializable || !call.Outcome.IsOK() {
			continue
		}
		for position, entry := range h.Log {
			if when := &intervals[position]; entry.Revision > call.Outcome.Revision {
				when.from = max(when.from, min(call.Invoked+1, when.to))
			}
		}
	}
	return intervals
}

// translate returns nil for an entry without effect on keys. previous is the revision that the members had before the entry.
func (e *exporter) translate(entry *history.Entry, before store, previous int64) (*write, error) {
	call := entry.Call
	isKnownCall := call != nil && slices.Contains(writeOps, call.Op.Do)
	switch {
	case entry.Kind == "compact" && isKnownCall && (entry.Decision == "ok" || strings.Contains(entry.Decision, "mvcc: ")):
		return compaction(call), nil
	case entry.Decision != "ok":
		return nil, nil
	case entry.Kind == "auto-compact":
		return &write{request: compactRequest(entry.Compacted)}, nil
	case entry.Kind == "lease-expire":
		// An expiry that a renewal has overtaken is also "ok". The revision tells them apart unless the lease has no keys, and
		// then it does no harm to keep the lease in the model.
		if entry.Revision == previous {
			return nil, nil
		}
		return &write{request: revokeRequest(entry.Lease.Lease)}, nil
	case isKnownCall && slices.Contains(keyKinds, entry.Kind):
		return e.translateCall(call, before), nil
	case slices.Contains(keyKinds, entry.Kind) || entry.Revision > previous:
		source := "no call"
		if call != nil {
			source = fmt.Sprintf("a %q call", call.Op.Do)
		}
		return nil, fmt.Errorf("%w: log entry of the kind %q from %s", ErrUnsupported, entry.Kind, source)
	}
	return nil, nil
}

func (e *exporter) translateCall(call *history.Call, before store) *write {
	op, outcome := &call.Op, &call.Outcome
	var w write
	var response model.MaybeEtcdResponse
	switch op.Do {
	case "lease-grant":
		w.request = model.EtcdRequest{Type: model.LeaseGrant, LeaseGrant: &model.LeaseGrantRequest{LeaseID: op.Lease}}
		response = observed(model.EtcdResponse{LeaseGrant: &model.LeaseGrantResponse{}, Revision: outcome.Revision})
	case "lease-revoke":
		w.request = revokeRequest(op.Lease)
		response = observed(model.EtcdResponse{LeaseRevoke: &model.LeaseRevokeResponse{}, Revision: outcome.Revision})
	default:
		var reply *history.Reply
		if outcome.IsOK() {
			reply = &outcome.Reply
		}
		w.request, response = e.transaction(op, reply, before, during(call))
	}
	if outcome.IsRefused() {
		response = impossible("call %d was refused, but the log applied it", call.Number)
	}
	if outcome.IsOK() || outcome.IsRefused() {
		w.response = &response
	}
	return &w
}

func compaction(call *history.Call) *write {
	w := write{request: compactRequest(call.Op.Revision)}
	switch outcome := &call.Outcome; {
	case outcome.IsOK():
		w.response = new(observed(model.EtcdResponse{
			Compact:  &model.CompactResponse{},
			Revision: model.RevisionForNonLinearizableResponse,
		}))
	case outcome.IsRefused():
		w.response = new(observed(model.EtcdResponse{ClientError: strings.TrimPrefix(outcome.Message, "etcdserver: ")}))
	}
	return &w
}

func compactRequest(revision int64) model.EtcdRequest {
	return model.EtcdRequest{Type: model.Compact, Compact: &model.CompactRequest{Revision: revision}}
}

func revokeRequest(lease int64) model.EtcdRequest {
	return model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: lease}}
}
