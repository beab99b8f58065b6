package robustness

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"gatehouse.test/robustness/export"
	"gatehouse.test/robustness/history"
	"gatehouse.test/robustness/validators"
)

// testdata/rewrites.jsonl is a correct history with one call for each rewrite, and with an event, a call and a field that the
// reader does not know.
func TestRewrittenRequestsAreAccepted(t *testing.T) {
	input, err := convertEdited(t, "", "")
	check(t, err)
	check(t, validators.Run(input).Err())
}

// A rewrite that took too much from the log would hide a wrong response.
func TestWrongResponsesToRewrittenRequestsAreRejected(t *testing.T) {
	const linearizability, serializable, watch = validators.Linearizability, validators.Serializable, validators.Watch
	for _, row := range []struct {
		name, right, wrong string
		validator          validators.Name
	}{
		{"previous pair of a put", `"revision":4,"kvs":[{"key":"a","value":"1"`, `"revision":4,"kvs":[{"key":"a","value":"0"`, linearizability},
		{"count of a range delete", `"revision":6,"count":2`, `"revision":6,"count":3`, linearizability},
		{"branch of a nested transaction", `{"succeeded":false,`, `{"succeeded":true,`, linearizability},
		{"old revision in a transaction", `"count":1,"kvs":[{"key":"a","value":"1"`, `"count":1,"kvs":[{"key":"a","value":"0"`, serializable},
		{"pair of a sorted range", `"count":2,"kvs":[{"key":"b","value":"2"`, `"count":2,"kvs":[{"key":"b","value":"0"`, linearizability},
		{"count of a counting range", `"revision":4,"count":2}`, `"revision":4,"count":1}`, linearizability},
		{"stale linearizable read", `"serializable":true`, `"serializable":false`, linearizability},
		{"refusal of an applied write", `{"outcome":"ok","revision":2}`, `{"outcome":"refused"}`, linearizability},
		{"acknowledged write outside the log", `{"outcome":"refused","message":"denied"}`, `{"outcome":"ok","revision":7}`, linearizability},
		{"key that outlives its lease", `"revision":7,"count":0}`, `"revision":7,"count":1}`, linearizability},
		{"lost event of a filtered watch", `{"revision":3,"key":"b","value":"2"},`, ``, watch},
		{"event that the filter excludes", `{"revision":4,"key":"a","value":"1"}]`, `{"revision":4,"key":"a","value":"1"},{"revision":6,"key":"a"}]`, watch},
		{"event outside the range", `{"revision":4,"key":"a","value":"1"}]`, `{"revision":4,"key":"a","value":"1"},{"revision":5,"key":"c","value":"3"}]`, watch},
		{"lost event before a put and its deletion", `{"revision":7,"key":"c"},`, ``, watch},
		{"lost deletion of a put", `{"revision":8,"key":"e"},`, ``, watch},
		{"repeated deletion of a put", `{"revision":8,"key":"e"},`, `{"revision":8,"key":"e"},{"revision":8,"key":"e"},`, watch},
		{"wrong event after a put and its deletion", `{"revision":9,"key":"f","value":"6"}`, `{"revision":9,"key":"f","value":"0"}`, watch},
		{"progress that goes back before a put and its deletion", `"revision":9,"watched"`, `"revision":9,"responses":[{"revision":7,"count":3}],"watched"`, watch},
		{"progress ahead of an event", `"responses":[{"revision":2,"count":1}`, `"responses":[{"revision":3,"count":1}`, watch},
	} {
		t.Run(row.name, func(t *testing.T) {
			input, err := convertEdited(t, row.right, row.wrong)
			check(t, err)
			requireFailure(t, input, row.validator)
		})
	}
}

func TestUnknownCallThatWritesKeysIsUnsupported(t *testing.T) {
	_, err := convertEdited(t, `{"do":"put","key":"b"`, `{"do":"future","key":"b"`)
	if !errors.Is(err, export.ErrUnsupported) {
		t.Errorf("got %v, want ErrUnsupported", err)
	}
}

func TestDamagedHistoryIsAnError(t *testing.T) {
	for _, row := range []struct{ right, wrong, message string }{
		{`{"end":52}`, ``, "truncated"},
		{`"index":9,`, `"index":12,`, "no member applied log entry 9"},
		{`"index":9,`, `"index":8,`, "members disagree on log entry 8"},
	} {
		if _, err := convertEdited(t, row.right, row.wrong); !strings.Contains(fmt.Sprint(err), row.message) {
			t.Errorf("got %v, want %q", err, row.message)
		}
	}
}

// convertEdited converts the sample history after replacing the only occurrence of right.
func convertEdited(t *testing.T, right, wrong string) (validators.Input, error) {
	t.Helper()
	sample, err := os.ReadFile("testdata/rewrites.jsonl")
	check(t, err)
	if count := strings.Count(string(sample), right); right != "" && count != 1 {
		t.Fatalf("the sample has %d occurrences of %s", count, right)
	}
	h, err := history.Read(strings.NewReader(strings.Replace(string(sample), right, wrong, 1)))
	if err != nil {
		return validators.Input{}, err
	}
	input, _, err := export.Convert(h)
	return input, err
}
