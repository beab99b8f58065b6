package history

// Outcome says how a call ended for its client. It is empty if the call never returned.
type Outcome struct {
	// Outcome is "ok", "refused" or "unknown".
	Outcome string
	// Message is the text of the error.
	Message string
	Reply
}

// IsOK reports whether the client received a successful response.
func (o *Outcome) IsOK() bool { return o.Outcome == "ok" }

// IsRefused reports whether the client received an error that rules out any effect.
func (o *Outcome) IsRefused() bool { return o.Outcome == "refused" }

// Reply is a successful response.
type Reply struct {
	Revision int64
	// KVs holds the result of a range, or the previous pairs of a write or of each watch event.
	KVs       []Pair
	Count     int64
	Succeeded bool
	// Responses holds the results of a transaction. In format version 1, it also holds the progress notifications of a watch, each with the number of
	// events before it in Count.
	Responses []Reply
	Watched   struct {
		Changes  []Change
		Progress []Progress
	}
}

// Progress is a progress notification of a watch.
type Progress struct {
	Revision     int64
	EventsBefore int64 `json:"events_before"`
}

// Notifications returns the progress notifications of a watch.
func (r Reply) Notifications() []Progress {
	all := r.Watched.Progress
	for _, earlier := range r.Responses {
		all = append(all, Progress{earlier.Revision, earlier.Count})
	}
	return all
}

// Pair is one version of a key.
type Pair struct {
	Key         string
	Value       string
	ModRevision int64 `json:"mod_revision"`
	Version     int64
}

// Change is a watch event. Value is nil for a deletion.
type Change struct {
	Revision int64
	Key      string
	Value    *string
}
