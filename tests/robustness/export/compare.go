package export

import (
	"cmp"

	"gatehouse.test/robustness/history"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// modelConditions converts conditions, or returns false if etcd's model cannot evaluate one of them. The model tests a single key
// for an equal version or modification revision.
func modelConditions(compares []history.Compare) (conditions []model.EtcdCondition, ok bool) {
	for _, compare := range compares {
		condition := model.EtcdCondition{Key: compare.Key}
		switch operand := compare.Equals; {
		case operand == nil || compare.RangeEnd != "":
			return nil, false
		case operand.ModRevision != nil:
			condition.ExpectedRevision = *operand.ModRevision
		case operand.Version != nil && *operand.Version >= 0:
			condition.ExpectedVersion = *operand.Version
		case operand.CreateRevision != nil && *operand.CreateRevision == 0:
		default:
			return nil, false
		}
		conditions = append(conditions, condition)
	}
	return conditions, true
}

// holds evaluates the conditions of a transaction.
func (s store) holds(compares []history.Compare) bool {
	for _, compare := range compares {
		versions := s.find(compare.Key, compare.RangeEnd)
		if len(versions) == 0 {
			versions = []version{{}}
		}
		for _, v := range versions {
			if !v.satisfies(compare) {
				return false
			}
		}
	}
	return true
}

func (v version) satisfies(compare history.Compare) bool {
	var order int
	switch operand := cmp.Or(compare.Equals, compare.Differs, compare.Greater, compare.Less); {
	case operand.Value != nil && v.Version == 0:
		// A missing key has no value, so every relation is false.
		return false
	case operand.Value != nil:
		order = cmp.Compare(v.Value.Value, *operand.Value)
	case operand.Version != nil:
		order = cmp.Compare(v.Version, *operand.Version)
	case operand.ModRevision != nil:
		order = cmp.Compare(v.ModRevision, *operand.ModRevision)
	case operand.CreateRevision != nil:
		order = cmp.Compare(v.created, *operand.CreateRevision)
	default:
		order = cmp.Compare(v.lease, *operand.Lease)
	}
	switch {
	case compare.Equals != nil:
		return order == 0
	case compare.Differs != nil:
		return order != 0
	case compare.Greater != nil:
		return order > 0
	}
	return order < 0
}
