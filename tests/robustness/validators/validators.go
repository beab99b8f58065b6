// Package validators runs etcd's three robustness validators and accepts only an explicit success from each of them.
package validators

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Name identifies one validator.
type Name string

// The validators, in the order in which etcd runs them. Assumptions is etcd's check that the input is well formed.
const (
	Assumptions     Name = "assumptions"
	Linearizability Name = "linearizability"
	Watch           Name = "watch"
	Serializable    Name = "serializable"
)

const (
	// linearizationTimeout limits the search for a linearization. Most runs need under a second, but many writes with
	// unknown outcomes can take minutes. etcd's own suite has the same limit.
	linearizationTimeout = 5 * time.Minute
	// logBytesMax limits how much of the validators' log an error message quotes.
	logBytesMax = 4096
)

// Input is one run in the form that etcd's validators read.
type Input struct {
	Reports []report.ClientReport
	// Committed holds the requests of the committed raft log, in log order.
	Committed []model.EtcdRequest
	// UniqueRevisions is set if no request of the workload changes more than one key.
	UniqueRevisions bool
}

// Verdict holds the result of each validator.
type Verdict struct {
	results map[Name]validate.Result
	log     string
}

// Run validates the input. It must not run concurrently with other code that prints.
func Run(input Input) (verdict Verdict) {
	var log, printed bytes.Buffer
	stopCapture := captureStdout(&printed)
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message"})
	logger := zap.New(zapcore.NewCore(encoder, zapcore.AddSync(&log), zap.ErrorLevel))
	defer func() {
		// The watch validator panics on an event whose revision lies beyond the committed log.
		if cause := recover(); cause != nil {
			fmt.Fprintln(&log, "a validator panicked:", cause)
		}
		stopCapture()
		log.Write(printed.Bytes())
		verdict.log = string(log.Bytes()[:min(log.Len(), logBytesMax)])
	}()
	config := validate.Config{ExpectRevisionUnique: input.UniqueRevisions}
	result := validate.ValidateAndReturnVisualize(logger, config, input.Reports, input.Committed, linearizationTimeout)
	return Verdict{results: map[Name]validate.Result{
		Assumptions:     result.Assumptions,
		Linearizability: result.Linearization.Result,
		Watch:           result.Watch,
		Serializable:    result.Serializable,
	}}
}

// Failed reports whether the validator ran to its end and found a violation.
func (v Verdict) Failed(name Name) bool {
	return v.results[name].Status == validate.Failure
}

// Err returns nil only if every validator succeeded. etcd's own RobustnessResult.Error also returns nil for a validator that
// was skipped, which happens whenever the committed log is empty.
func (v Verdict) Err() error {
	var problems []error
	for _, name := range []Name{Assumptions, Linearizability, Watch, Serializable} {
		switch result := v.results[name]; result.Status {
		case validate.Success:
		case validate.Unknown:
			problems = append(problems, fmt.Errorf("%s: no result", name))
		default:
			problems = append(problems, fmt.Errorf("%s: %s", name, result))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w\n%s", errors.Join(problems...), v.log)
}
