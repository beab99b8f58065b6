// Package export converts a simulated history into input for etcd's validators.
//
// etcd's model knows fewer kinds of requests than the simulator sends. A request outside the model is rewritten into one that has
// the same effect at its position in the committed log. The state at that position comes from etcd's model, never from the
// simulator's checker. The validators get the following for each kind of request:
//
//   - write without a response; lease expiry; automatic compaction; write of Lock or Election: its effect, with the
//     revision that the members applied. Not checked: when a lease may expire; who holds a lock.
//   - range delete: one delete for each key in the range.
//   - prev_kv of a write: a range before the write.
//   - ignore_value, ignore_lease: a put of the current value or lease.
//   - nested transaction; condition other than an equal version or modification revision of one key: the executed
//     operations. The response must name the branches that the conditions select on the log.
//   - range at a given revision inside a transaction: a read just before the transaction.
//   - serializable read: a read at the revision of its header, which may precede the call. Not checked: how stale it
//     is.
//   - sorted, filtered or counting range: a read of the whole range. Pairs that the response may omit come from the
//     log. Not checked: order; which pairs a filter or limit selects.
//   - watch with a filter, or on a range that is no prefix: a watch of all keys. Events that it must not receive come
//     from the log.
//   - watch of a transaction that puts a key and then deletes it: one watch before that revision and one after it. The
//     revision's events must equal the log's. Not checked: their previous values.
//   - response of Lock or Election: a read of the header's revision; for Leader, of the returned key. Not checked:
//     which key leads.
//
// A write is given the part of its interval that the log and the linearizable reads allow. Otherwise the search could
// try every order of many serializable reads.
//
// Calls that are not about keys are left out. So are rejected and unanswered calls, unless the log applied them.
//
// The validators do not see create revisions or the leases of returned pairs, and they allow a watch event without its
// previous value. They detect a lost event only if a later event or progress notification follows. Histories do not
// record where a watch response ends or whether an event created its key, so these two are checked on real members
// only.
package export

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"gatehouse.test/robustness/history"
	"gatehouse.test/robustness/validators"
	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// ErrUnsupported marks a history whose log changes keys in a way that this package cannot express.
var ErrUnsupported = errors.New("unsupported")

// ticksPerEvent spreads the events out in time. etcd's validator moves return times back by one tick for each log entry, which
// must not carry them past another event.
const ticksPerEvent = 1 << 24

// Counts maps a description of what was exported or left out to the number of times that it happened.
type Counts map[string]int

// AnyExported reports whether the validators have anything to check.
func (c Counts) AnyExported() bool {
	for name := range c {
		if strings.HasPrefix(name, "exported: ") {
			return true
		}
	}
	return false
}

type exporter struct {
	history *history.History
	counts  Counts
	// revisions holds each revision of the committed log at its own number.
	revisions []revision
	committed []model.EtcdRequest
	// exported holds the calls that were exported through a log entry.
	exported map[*history.Call]bool
	report   report.ClientReport
}

// revision is the store at one revision.
type revision struct {
	store store
	// earliest is a time before which no member can have had this revision.
	earliest int64
}

// interval is the span of time in which an operation took effect.
type interval struct{ from, to int64 }

// Convert returns the validators' input for a history, and counts of how its calls were treated.
func Convert(h *history.History) (validators.Input, Counts, error) {
	e := exporter{history: h, counts: Counts{}, exported: map[*history.Call]bool{}}
	e.addPreamble()
	if err := e.addLog(); err != nil {
		return validators.Input{}, nil, err
	}
	replay := model.NewReplay(e.committed)
	for _, call := range h.Calls {
		if !e.exported[call] {
			e.addUnloggedCall(call, replay)
		}
	}
	return validators.Input{Reports: []report.ClientReport{e.report}, Committed: e.committed}, e.counts, nil
}

// addPreamble states that the cluster starts empty, which etcd's validators want to see in a read. It also adds the empty entry
// that begins every raft log, so that the validators do not skip the reads and watches of a run without writes.
func (e *exporter) addPreamble() {
	empty := newStore(e.history.Calls)
	e.revisions = []revision{{empty, 1}, {empty, 1}}
	read := model.EtcdRequest{Type: model.Range, Range: &model.RangeRequest{}}
	_, response := empty.state.Step(read)
	e.add(read, response, interval{1, 1})
	e.committed = append(e.committed, model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{}})
}

// addUnloggedCall exports a call that has no successful log entry.
func (e *exporter) addUnloggedCall(call *history.Call, replay *model.EtcdReplay) {
	switch op := &call.Op; {
	case !op.IsAboutKeys():
		e.counts["left out: not about keys: "+op.Do]++
	case call.Outcome.IsRefused():
		e.counts["left out: refused, no effect"]++
	case !call.Outcome.IsOK():
		e.counts["left out: no response, no effect"]++
	case op.Do == "watch" || op.Do == "watch-with":
		e.addWatch(call, replay)
	case op.Do == "get" || op.Do == "get-with" || op.Do == "leader" || op.Do == "txn" && isReadOnly(op):
		e.addRead(call)
	case !slices.Contains(writeOps, op.Do):
		// The history has a separate call for each write that Lock and Election make. What remains is the header's revision.
		e.counts["exported: revisions of Lock and Election responses"]++
		e.addRange(&history.Op{}, &history.Reply{}, 0, call.Outcome.Revision, during(call))
	default:
		e.counts["exported: acknowledged writes that are missing from the log"]++
		read := model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{}}
		e.add(read, impossible("call %d was acknowledged, but the log does not hold it", call.Number), during(call))
	}
}

// add appends an operation. Each has a client of its own, because the validators forbid overlapping operations of one client.
func (e *exporter) add(request model.EtcdRequest, response model.MaybeEtcdResponse, when interval) {
	e.report.KeyValue = append(e.report.KeyValue, porcupine.Operation{
		ClientId: len(e.report.KeyValue),
		Input:    request,
		Output:   response,
		Metadata: response,
		Call:     when.from * ticksPerEvent,
		Return:   when.to*ticksPerEvent + ticksPerEvent/2,
	})
}

// at returns a revision of the committed log, or the nearest one. The validators reject a response that names any other.
func (e *exporter) at(number int64) revision {
	return e.revisions[max(1, min(number, int64(len(e.revisions)-1)))]
}

func during(call *history.Call) interval {
	return interval{call.Invoked, call.Returned}
}

// impossible returns a response that etcd's model never gives. It stands for an observation that contradicts the log in a way
// that the model's types cannot express, so that the linearizability validator rejects the history.
func impossible(format string, args ...any) model.MaybeEtcdResponse {
	return observed(model.EtcdResponse{ClientError: fmt.Sprintf(format, args...)})
}

func observed(response model.EtcdResponse) model.MaybeEtcdResponse {
	return model.MaybeEtcdResponse{EtcdResponse: response}
}
