// Package raftlog recovers the committed raft log of a real cluster from its members' journals, the counterpart of etcd's WAL.
// The result does not depend on apply, on watches or on any response, so it is independent of what the validators check.
package raftlog

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// Collector accumulates the journals of all members of one cluster. The zero value is ready to use.
type Collector struct {
	// journals maps a data directory and a generation of its journal to the records.
	journals map[string]map[uint64][]record
}

// Collect reads the journal in a data directory, also while its member runs. A member overwrites its journal when it starts and
// when it installs a snapshot, so Collect must be called before each restart.
func (c *Collector) Collect(dataDir string) error {
	path := filepath.Join(dataDir, "member.journal")
	file, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	generation, records, err := parseJournal(file)
	if err != nil {
		return fmt.Errorf("cannot parse %s: %w", path, err)
	}
	if c.journals == nil {
		c.journals = map[string]map[uint64][]record{}
	}
	if c.journals[dataDir] == nil {
		c.journals[dataDir] = map[uint64][]record{}
	}
	if len(records) > len(c.journals[dataDir][generation]) {
		c.journals[dataDir][generation] = records
	}
	return nil
}

// Requests returns the key-value requests of the committed log. It fails if the log has a gap, or if two members have committed
// different entries at one index.
func (c *Collector) Requests() ([]model.EtcdRequest, error) {
	log := map[uint64]entry{}
	for dataDir, generations := range c.journals {
		for _, e := range committedEntries(generations) {
			if other, ok := log[e.index]; ok && other != e {
				return nil, fmt.Errorf("members committed different entries at index %d, one of them in %s", e.index, dataDir)
			}
			log[e.index] = e
		}
	}
	var requests []model.EtcdRequest
	for index := uint64(1); index <= uint64(len(log)); index++ {
		e, ok := log[index]
		if !ok {
			return nil, fmt.Errorf("no journal holds the committed entry %d", index)
		}
		request, err := parseRequest([]byte(e.data))
		if err != nil {
			return nil, fmt.Errorf("log entry %d: %w", index, err)
		}
		if request != nil {
			requests = append(requests, *request)
		}
	}
	return requests, nil
}

// committedEntries replays one member's records and returns the entries that its commit index has passed.
func committedEntries(generations map[uint64][]record) (committed []entry) {
	var tail []entry
	for _, generation := range slices.Sorted(maps.Keys(generations)) {
		for _, r := range generations[generation] {
			for _, e := range r.entries {
				// An entry replaces those from its index on.
				for len(tail) > 0 && tail[len(tail)-1].index >= e.index {
					tail = tail[:len(tail)-1]
				}
				// A gap means that a snapshot has replaced the log, and the old tail may never have been committed.
				if len(tail) > 0 && tail[len(tail)-1].index+1 < e.index {
					tail = nil
				}
				tail = append(tail, e)
			}
			if len(tail) > 0 && tail[len(tail)-1].index < r.commit {
				tail = nil
			}
			for ; len(tail) > 0 && tail[0].index <= r.commit; tail = tail[1:] {
				committed = append(committed, tail[0])
			}
		}
	}
	return committed
}
