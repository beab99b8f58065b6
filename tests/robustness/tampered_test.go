package robustness

import (
	"slices"
	"testing"

	"gatehouse.test/robustness/validators"
	"gatehouse.test/robustness/workload"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// The real server has no planted bugs, so this test alters the record of a correct run instead.
func TestTamperedRealRunIsRejected(t *testing.T) {
	input := runOnMembers(t, workDir(t), workload.Workload{Traffic: workload.Traffics[0]}, 10_000)
	check(t, validators.Run(input).Err())

	t.Run("wrong value in a linearizable read", func(t *testing.T) {
		alterRead(t, input, func(request *model.RangeRequest, _ int64) bool { return request.Revision == 0 })
		requireFailure(t, input, validators.Linearizability)
	})
	t.Run("wrong value at an old revision", func(t *testing.T) {
		alterRead(t, input, func(request *model.RangeRequest, header int64) bool {
			return request.Revision != 0 && request.Revision < header
		})
		requireFailure(t, input, validators.Serializable)
	})
	t.Run("lost watch response", func(t *testing.T) {
		dropWatchResponse(t, input)
		requireFailure(t, input, validators.Watch)
	})
	t.Run("write missing from the log", func(t *testing.T) {
		shortened := input
		shortened.Committed = slices.Clone(input.Committed)
		first := slices.IndexFunc(shortened.Committed, func(request model.EtcdRequest) bool {
			return request.Type == model.Txn && len(request.Txn.Conditions) == 0 &&
				request.Txn.OperationsOnSuccess[0].Type == model.PutOperation
		})
		shortened.Committed = slices.Delete(shortened.Committed, first, first+1)
		if validators.Run(shortened).Err() == nil {
			t.Error("the run was accepted")
		}
	})
	t.Run("empty log", func(t *testing.T) {
		if validators.Run(validators.Input{Reports: input.Reports}).Err() == nil {
			t.Error("the run was accepted although two validators were skipped")
		}
	})
}

func requireFailure(t *testing.T, input validators.Input, validator validators.Name) {
	t.Helper()
	if verdict := validators.Run(input); !verdict.Failed(validator) {
		t.Errorf("the %s validator did not fail: %v", validator, verdict.Err())
	}
}

// alterRead changes one value in the first selected range that returned any, until the test ends.
func alterRead(t *testing.T, input validators.Input, selects func(request *model.RangeRequest, header int64) bool) {
	for _, client := range input.Reports {
		for _, op := range client.KeyValue {
			request, response := op.Input.(model.EtcdRequest), op.Output.(model.MaybeEtcdResponse)
			if response.Range != nil && len(response.Range.KVs) > 0 && selects(request.Range, response.Revision) {
				replace(t, &response.Range.KVs[0].Value, model.ToValueOrHash("tampered"))
				return
			}
		}
	}
	t.Fatal("the run has no such read")
}

// dropWatchResponse removes events from the middle of one watch, until the test ends.
func dropWatchResponse(t *testing.T, input validators.Input) {
	for _, client := range input.Reports {
		for _, watch := range client.Watch {
			for position := 1; position+1 < len(watch.Responses); position++ {
				if !slices.ContainsFunc(watch.Responses[position-1:position+2], hasNoEvents) {
					replace(t, &watch.Responses[position].Events, nil)
					return
				}
			}
		}
	}
	t.Fatal("the run has no watch with events in three consecutive responses")
}

func hasNoEvents(response model.WatchResponse) bool {
	return len(response.Events) == 0
}

func replace[T any](t *testing.T, place *T, value T) {
	original := *place
	*place = value
	t.Cleanup(func() { *place = original })
}
