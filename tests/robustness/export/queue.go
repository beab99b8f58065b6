package export

import (
	"fmt"

	"gatehouse.test/robustness/history"
)

// queueWrite returns the write that a Lock or Election call makes to its key. It returns any other request unchanged.
func queueWrite(op *history.Op) *history.Op {
	key := fmt.Sprintf("%s/%x", op.Name, op.Lease)
	put := history.Op{Do: "put", Key: key, Value: op.Value, Lease: op.Lease}
	remove := history.Op{Do: "delete", Key: key}
	asLeader := func(write history.Op) *history.Op {
		isLeader := history.Compare{Key: key, Equals: &history.Operand{CreateRevision: &op.Elected}}
		return &history.Op{Do: "txn", Compare: []history.Compare{isLeader}, Success: []history.Op{write}}
	}
	switch op.Do {
	case "lock", "campaign":
		return &put
	case "unlock":
		return &remove
	case "proclaim":
		return asLeader(put)
	case "resign":
		return asLeader(remove)
	}
	return op
}
