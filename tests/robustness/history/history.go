// Package history reads the simulator's history files. sim/judge/src/record defines them. Events and fields that this
// package does not know are ignored.
package history

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// formatVersion is the newest version of the file format that Read accepts.
const formatVersion = 2

// History holds the calls and the committed log of one run. Times are positions in the file, because virtual times have ties.
type History struct {
	// Calls is ordered by the time of invocation.
	Calls []*Call
	// Log is ordered by index.
	Log []*Entry
	// End is a time after all events.
	End int64
}

// Call is one request with its outcome.
type Call struct {
	Number   int64
	Op       Op
	Invoked  int64
	Returned int64
	Outcome  Outcome
	// Entries lists the committed log entries that were proposed for this call.
	Entries []*Entry
}

// Entry is one committed log entry.
type Entry struct {
	Index     int64
	Term      int64
	RequestID uint64 `json:"request_id"`
	Kind      string
	// Decision is "ok" or the text of the error that apply returned.
	Decision string
	// Revision is the key-value revision after the entry.
	Revision int64 `json:"kv_revision"`
	// Compacted is the target revision of an "auto-compact" entry.
	Compacted int64
	// Lease names the lease of a "lease-expire" entry.
	Lease struct{ Lease int64 }
	// Call is nil for an entry that the cluster proposed itself.
	Call *Call `json:"-"`
}

type reader struct {
	// stopped is set once a new cluster is forced. That cluster has another log, so its events are left out.
	stopped bool

	history  History
	calls    map[int64]*Call
	proposed map[uint64]*Call
	entries  map[int64]*Entry
}

// Read parses a history. It fails if the file is truncated, or if the members do not agree on one log without gaps.
func Read(file io.Reader) (*History, error) {
	decoder := json.NewDecoder(file)
	var header struct {
		Format  string
		Version int
	}
	if err := decoder.Decode(&header); err != nil {
		return nil, fmt.Errorf("line 1: %w", err)
	}
	if header.Format != "gatehouse-history" || header.Version > formatVersion {
		return nil, fmt.Errorf("unsupported format %q, version %d", header.Format, header.Version)
	}
	r := reader{calls: map[int64]*Call{}, proposed: map[uint64]*Call{}, entries: map[int64]*Entry{}}
	for number := int64(2); r.history.End == 0; number++ {
		var line json.RawMessage
		if err := decoder.Decode(&line); err != nil {
			return nil, fmt.Errorf("line %d: the history is truncated or damaged: %w", number, err)
		}
		if err := r.add(line, number); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
	}
	return r.finish()
}

func (r *reader) add(line []byte, now int64) error {
	var tag struct {
		Event string
		End   json.RawMessage
	}
	if err := json.Unmarshal(line, &tag); err != nil {
		return err
	}
	if r.stopped && tag.Event != "" {
		return nil
	}
	switch tag.Event {
	case "fault":
		var fault struct{ What string }
		err := json.Unmarshal(line, &fault)
		r.stopped = strings.HasPrefix(fault.What, "force a new cluster ")
		return err
	case "":
		if tag.End != nil {
			r.history.End = now
		}
	case "invoke", "proposed", "return":
		return r.addCallEvent(tag.Event, line, now)
	case "applied":
		return r.addEntry(line)
	}
	return nil
}

func (r *reader) addCallEvent(kind string, line []byte, now int64) error {
	var event struct {
		Call      int64
		Op        Op
		RequestID uint64 `json:"request_id"`
		Outcome   json.RawMessage
	}
	if err := json.Unmarshal(line, &event); err != nil {
		return err
	}
	call := r.calls[event.Call]
	switch {
	case kind == "invoke":
		call = &Call{Number: event.Call, Op: event.Op, Invoked: now}
		r.calls[event.Call] = call
		r.history.Calls = append(r.history.Calls, call)
	case call == nil:
		return fmt.Errorf("call %d was never invoked", event.Call)
	case kind == "proposed":
		r.proposed[event.RequestID] = call
	case call.Op.IsAboutKeys():
		call.Returned = now
		return json.Unmarshal(event.Outcome, &call.Outcome)
	}
	return nil
}

func (r *reader) addEntry(line []byte) error {
	var entry Entry
	if err := json.Unmarshal(line, &entry); err != nil {
		return err
	}
	if first := r.entries[entry.Index]; first == nil {
		r.entries[entry.Index] = &entry
	} else if *first != entry {
		return fmt.Errorf("members disagree on log entry %d: %+v and %+v", entry.Index, *first, entry)
	}
	return nil
}

func (r *reader) finish() (*History, error) {
	for position, index := range slices.Sorted(maps.Keys(r.entries)) {
		if expected := int64(position + 1); index != expected {
			return nil, fmt.Errorf("no member applied log entry %d", expected)
		}
		entry := r.entries[index]
		if entry.Call = r.proposed[entry.RequestID]; entry.Call != nil {
			entry.Call.Entries = append(entry.Call.Entries, entry)
		}
		r.history.Log = append(r.history.Log, entry)
	}
	return &r.history, nil
}
