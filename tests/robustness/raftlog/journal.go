package raftlog

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"
)

// The layout of member.journal, as src/storage/journal describes it.
const (
	markMagic       = "GHJMARK1"
	markBytes       = 32
	markAlignment   = 4096
	recordHeadBytes = 12
)

// Field numbers of gatehousepb.JournalRecord, eraftpb.HardState and eraftpb.Entry.
const (
	recordHardState = 2
	recordEntries   = 3
	hardStateCommit = 3
	entryType       = 1
	entryTerm       = 2
	entryIndex      = 3
	entryData       = 4
)

// record is one synced write to a journal.
type record struct {
	entries []entry
	// commit is raft's commit index, or 0 if the record has no hard state.
	commit uint64
}

type entry struct {
	term, index uint64
	// data is empty for raft's own entries and for membership changes.
	data string
}

// parseJournal returns the records of the generation that the file holds. Checksums end the list before a record that is torn or
// still being written.
func parseJournal(file []byte) (generation uint64, records []record, err error) {
	for at := 0; at+markBytes <= len(file); at += markAlignment {
		if !bytes.HasPrefix(file[at:], []byte(markMagic)) {
			continue
		}
		// Marks of other generations remain in the file. Only the right one matches the checksums of the records.
		storeID, marked := binary.BigEndian.Uint64(file[at+8:]), file[at+16:at+24]
		if records, err = parseRecords(file, xxh3.HashSeed(marked, storeID)); err != nil || len(records) > 0 {
			return binary.BigEndian.Uint64(marked), records, err
		}
	}
	return 0, nil, nil
}

func parseRecords(file []byte, seed uint64) (records []record, err error) {
	for at := 0; at+recordHeadBytes <= len(file); {
		start := at + recordHeadBytes
		end := start + int(binary.BigEndian.Uint32(file[at:]))
		if end == start || end > len(file) {
			break
		}
		offsetSeed := xxh3.HashSeed(binary.BigEndian.AppendUint64(nil, uint64(at)), seed)
		if xxh3.HashSeed(file[start:end], offsetSeed) != binary.BigEndian.Uint64(file[at+4:]) {
			break
		}
		parsed, err := parseRecord(file[start:end])
		if err != nil {
			return nil, fmt.Errorf("record at byte %d: %w", at, err)
		}
		records = append(records, parsed)
		at = end
	}
	return records, nil
}

func parseRecord(data []byte) (record, error) {
	fields, err := parseMessage(data)
	if err != nil {
		return record{}, err
	}
	hardState, err := parseMessage(fields.last(recordHardState))
	if err != nil {
		return record{}, err
	}
	parsed := record{commit: hardState.numbers[hardStateCommit]}
	for _, encoded := range fields.bytes[recordEntries] {
		// A reference to member.blobs fails here. etcd's traffic has no entries of that size.
		fields, err := parseMessage(encoded)
		if err != nil {
			return record{}, fmt.Errorf("log entry: %w", err)
		}
		e := entry{term: fields.numbers[entryTerm], index: fields.numbers[entryIndex]}
		if fields.numbers[entryType] == 0 {
			e.data = string(fields.last(entryData))
		}
		parsed.entries = append(parsed.entries, e)
	}
	return parsed, nil
}
