package raftlog

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"google.golang.org/protobuf/proto"
)

// entryFormat is the version byte that precedes the request in a log entry.
const entryFormat = 1

// parseRequest returns nil for an entry that does not concern keys. gatehousepb.InternalRaftRequest numbers its key-value
// requests as etcd's message of that name does, so etcd's type decodes them.
func parseRequest(data []byte) (*model.EtcdRequest, error) {
	if len(data) == 0 {
		return nil, nil
	}
	if data[0] != entryFormat {
		return nil, fmt.Errorf("unknown format version %d", data[0])
	}
	var request pb.InternalRaftRequest
	if err := proto.Unmarshal(data[1:], &request); err != nil {
		return nil, err
	}
	switch {
	case request.Put != nil:
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: request.Put}}
		return transaction(&pb.TxnRequest{Success: []*pb.RequestOp{op}})
	case request.DeleteRange != nil:
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: request.DeleteRange}}
		return transaction(&pb.TxnRequest{Success: []*pb.RequestOp{op}})
	case request.Txn != nil:
		return transaction(request.Txn)
	case request.Compaction != nil:
		return &model.EtcdRequest{Type: model.Compact, Compact: &model.CompactRequest{Revision: request.Compaction.Revision}}, nil
	case request.LeaseGrant != nil:
		return &model.EtcdRequest{Type: model.LeaseGrant, LeaseGrant: &model.LeaseGrantRequest{LeaseID: request.LeaseGrant.ID}}, nil
	case request.LeaseRevoke != nil:
		return &model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: request.LeaseRevoke.ID}}, nil
	}
	return nil, nil
}

func transaction(request *pb.TxnRequest) (*model.EtcdRequest, error) {
	var txn model.TxnRequest
	for _, compare := range request.Compare {
		if compare.Result != pb.Compare_EQUAL || compare.Target != pb.Compare_MOD && compare.Target != pb.Compare_VERSION {
			return nil, fmt.Errorf("etcd's model has no condition %v", compare)
		}
		txn.Conditions = append(txn.Conditions, model.EtcdCondition{
			Key:              string(compare.Key),
			ExpectedRevision: compare.GetModRevision(),
			ExpectedVersion:  compare.GetVersion(),
		})
	}
	var err error
	if txn.OperationsOnSuccess, err = operations(request.Success); err != nil {
		return nil, err
	}
	if txn.OperationsOnFailure, err = operations(request.Failure); err != nil {
		return nil, err
	}
	return &model.EtcdRequest{Type: model.Txn, Txn: &txn}, nil
}

func operations(branch []*pb.RequestOp) (converted []model.EtcdOperation, err error) {
	for _, op := range branch {
		var result model.EtcdOperation
		switch get, put, remove := op.GetRequestRange(), op.GetRequestPut(), op.GetRequestDeleteRange(); {
		case get != nil:
			result.Type = model.RangeOperation
			result.Range = model.RangeOptions{Start: string(get.Key), End: string(get.RangeEnd)}
		case put != nil:
			result.Type = model.PutOperation
			result.Put = model.PutOptions{Key: string(put.Key), Value: model.ToValueOrHash(string(put.Value)), LeaseID: put.Lease}
		case remove != nil && len(remove.RangeEnd) == 0:
			result.Type = model.DeleteOperation
			result.Delete = model.DeleteOptions{Key: string(remove.Key)}
		default:
			return nil, fmt.Errorf("etcd's model has no operation %v", op)
		}
		converted = append(converted, result)
	}
	return converted, nil
}
