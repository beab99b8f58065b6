package export

import (
	"maps"
	"slices"

	"gatehouse.test/robustness/history"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// afterAllKeys sorts after every key of a history, because those are valid UTF-8.
const afterAllKeys = "\xff"

// store is an immutable state of etcd's model, with the create revisions that the model lacks.
type store struct {
	state model.EtcdState
	// created is aligned with state.Keys.
	created []int64
}

// version is the current version of a key. All numbers are 0 for a key that does not exist.
type version struct {
	model.KeyValue
	created int64
	lease   int64
}

// newStore returns an empty store. The model must know in advance every key that may be written.
func newStore(calls []*history.Call) store {
	written := map[string]bool{}
	var collect func(op *history.Op)
	collect = func(op *history.Op) {
		if op.Do == "put" || op.Do == "put-with" {
			written[op.Key] = true
		}
		for _, inner := range slices.Concat(op.Success, op.Failure) {
			collect(&inner)
		}
	}
	for _, call := range calls {
		collect(&call.Op)
	}
	keys := slices.Sorted(maps.Keys(written))
	return store{model.DeterministicModel(keys).Init().(model.EtcdState), make([]int64, len(keys))}
}

// apply returns the store after a request.
func (s store) apply(request model.EtcdRequest) store {
	state, _ := s.state.Step(request)
	created := slices.Clone(s.created)
	for position, value := range state.KeyValues {
		if value != nil && value.Version == 1 {
			created[position] = value.ModRevision
		}
	}
	return store{state, created}
}

// find returns the existing keys of a range in key order.
func (s store) find(key, rangeEnd string) (found []version) {
	for position, value := range s.state.KeyValues {
		candidate := s.state.Keys[position]
		if value == nil || !inRange(candidate, key, rangeEnd) {
			continue
		}
		v := version{KeyValue: model.KeyValue{Key: candidate, ValueRevision: *value}, created: s.created[position]}
		if lease := s.state.KeyLeases[position]; lease != nil {
			v.lease = *lease
		}
		found = append(found, v)
	}
	return found
}

func inRange(candidate, key, rangeEnd string) bool {
	return key <= candidate && candidate < exclusiveEnd(key, rangeEnd)
}

// exclusiveEnd resolves the two special range ends of etcd's API: a single key, and all keys from the first one on.
func exclusiveEnd(key, rangeEnd string) string {
	switch rangeEnd {
	case "":
		return key + "\x00"
	case "\x00":
		return afterAllKeys
	}
	return rangeEnd
}
