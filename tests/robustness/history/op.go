package history

import (
	"encoding/json"
	"slices"
)

// Op is a request. Only Do is set unless IsAboutKeys is true.
type Op struct {
	Do            string
	Key           string
	RangeEnd      string `json:"range_end"`
	Value         string
	PrevKV        bool `json:"prev_kv"`
	Lease         int64
	Serializable  bool
	Limit         int64
	Revision      int64
	CountOnly     bool  `json:"count_only"`
	StartRevision int64 `json:"start_revision"`
	Compare       []Compare
	Success       []Op
	Failure       []Op
	Options       Options
}

// Options holds the options of "put-with", "get-with" and "watch-with".
type Options struct {
	IgnoreValue       bool   `json:"ignore_value"`
	IgnoreLease       bool   `json:"ignore_lease"`
	SortBy            string `json:"sort_by"`
	Descending        bool
	KeysOnly          bool  `json:"keys_only"`
	MinModRevision    int64 `json:"min_mod_revision"`
	MaxModRevision    int64 `json:"max_mod_revision"`
	MinCreateRevision int64 `json:"min_create_revision"`
	MaxCreateRevision int64 `json:"max_create_revision"`
	NoPut             bool  `json:"no_put"`
	NoDelete          bool  `json:"no_delete"`
	PrevKV            bool  `json:"prev_kv"`
}

// Compare is one condition of a transaction. Exactly one relation is set.
type Compare struct {
	Key                            string
	RangeEnd                       string `json:"range_end"`
	Equals, Differs, Greater, Less *Operand
}

// Operand is the right-hand side of a condition. Exactly one field is set.
type Operand struct {
	Value          *string
	Version        *int64
	ModRevision    *int64 `json:"mod-revision"`
	CreateRevision *int64 `json:"create-revision"`
	Lease          *int64
}

var keyOps = []string{
	"put", "put-with", "get", "get-with", "delete", "txn", "compact", "lease-grant", "lease-revoke", "watch", "watch-with",
	"lock", "unlock", "campaign", "proclaim", "resign", "leader",
}

// IsAboutKeys reports whether the request is of a known kind that reads or changes the key-value store.
func (op *Op) IsAboutKeys() bool {
	return slices.Contains(keyOps, op.Do)
}

// UnmarshalJSON skips the fields of other requests, which may use the same names for other types.
func (op *Op) UnmarshalJSON(data []byte) error {
	var tag struct{ Do string }
	if err := json.Unmarshal(data, &tag); err != nil {
		return err
	}
	if op.Do = tag.Do; !op.IsAboutKeys() {
		return nil
	}
	type fields Op
	return json.Unmarshal(data, (*fields)(op))
}
