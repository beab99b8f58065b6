package robustness

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gatehouse.test/robustness/raftlog"
	"github.com/zeebo/xxh3"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// journalRecord appends one put of each letter in keys, from the log index first on.
type journalRecord struct {
	first  uint64
	keys   string
	commit uint64
	torn   bool
}

// journal holds the records of one generation.
type journal []journalRecord

// Real runs rarely produce these cases, and a wrong log would blame the server.
func TestCommittedLogIsRecoveredFromJournals(t *testing.T) {
	for _, row := range []struct {
		name    string
		members [][]journal
		want    string
	}{
		{"uncommitted tail", [][]journal{{{{1, "abc", 2, false}}}}, "ab"},
		{"commit after a restart", [][]journal{{{{1, "ab", 0, false}}, {{3, "c", 3, false}}}}, "abc"},
		{"overwritten tail", [][]journal{{{{1, "axy", 1, false}}, {{2, "b", 2, false}}}}, "ab"},
		{"torn record", [][]journal{{{{1, "a", 1, false}, {2, "x", 2, true}}}}, "a"},
		{"tail replaced by a snapshot", [][]journal{{{{1, "ax", 1, false}}, {{4, "d", 4, false}}}, {{{1, "abc", 3, false}}}}, "abcd"},
		{"gap", [][]journal{{{{1, "a", 1, false}}, {{3, "c", 3, false}}}}, "no journal holds the committed entry 2"},
		{"disagreement", [][]journal{{{{1, "a", 1, false}}}, {{{1, "x", 1, false}}}}, "members committed different entries at index 1"},
	} {
		t.Run(row.name, func(t *testing.T) {
			var collector raftlog.Collector
			for _, generations := range row.members {
				dir := t.TempDir()
				for generation, records := range generations {
					check(t, os.WriteFile(filepath.Join(dir, "member.journal"), records.encode(t, uint64(generation+1)), 0o644))
					check(t, collector.Collect(dir))
				}
			}
			requests, err := collector.Requests()
			got := ""
			for _, request := range requests {
				got += request.Txn.OperationsOnSuccess[0].Put.Key
			}
			if got != row.want && (err == nil || !strings.HasPrefix(err.Error(), row.want)) {
				t.Errorf("got %q and the error %v, want %q", got, err, row.want)
			}
		})
	}
}

func (j journal) encode(t *testing.T, generation uint64) (file []byte) {
	const storeID, markOffset = 42, 4096
	bigEndian := func(number uint64) []byte { return binary.BigEndian.AppendUint64(nil, number) }
	for _, record := range j {
		body := bytesField(2, numberField(3, record.commit))
		for offset, key := range record.keys {
			request, err := proto.Marshal(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte{byte(key)}}})
			check(t, err)
			entry := append(numberField(3, record.first+uint64(offset)), bytesField(4, append([]byte{1}, request...))...)
			body = append(body, bytesField(3, entry)...)
		}
		seed := xxh3.HashSeed(bigEndian(uint64(len(file))), xxh3.HashSeed(bigEndian(generation), storeID))
		checksum := xxh3.HashSeed(body, seed)
		if record.torn {
			checksum++
		}
		file = binary.BigEndian.AppendUint32(file, uint32(len(body)))
		file = append(append(file, bigEndian(checksum)...), body...)
	}
	file = append(file, make([]byte, markOffset-len(file))...)
	mark := fmt.Appendf(nil, "GHJMARK1%s%s", bigEndian(storeID), bigEndian(generation))
	return append(append(file, mark...), bigEndian(xxh3.Hash(mark))...)
}

func numberField(field protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), value)
}

func bytesField(field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), value)
}
