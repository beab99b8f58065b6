package robustness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"gatehouse.test/robustness/cluster"
	"gatehouse.test/robustness/validators"
	"gatehouse.test/robustness/workload"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

const (
	// runTimeout limits one run, which takes about ten seconds.
	runTimeout   = 90 * time.Second
	faultsPerRun = 3
	// responsesMin is the fewest successful requests and watch events that make a run meaningful.
	responsesMin = 100
)

func TestRealRunsAreAccepted(t *testing.T) {
	for number := *firstRun; number < *firstRun+*runs; number++ {
		w, snapshotCount := numberedWorkload(number)
		t.Run(fmt.Sprintf("%d-%s", number, w.Traffic.Name), func(t *testing.T) {
			dir := workDir(t)
			input := runOnMembers(t, dir, w, snapshotCount)
			succeeded, failed, events := countResponses(input)
			fmt.Printf("real run %d, %s, faults %v: %d requests succeeded, %d failed, %d watch events, %d committed requests\n",
				number, w.Traffic.Name, w.Faults, succeeded, failed, events, len(input.Committed))
			if min(succeeded, events) < responsesMin {
				t.Errorf("fewer than %d successful requests or watch events", responsesMin)
			}
			if err := validators.Run(input).Err(); err != nil {
				t.Error(err)
				saveInput(t, dir, input)
			}
		})
	}
}

// numberedWorkload cycles through the combinations of traffic, faults, compaction and log length. Two consecutive runs have
// both kinds of traffic and all faults.
func numberedWorkload(number int) (w workload.Workload, snapshotCount int) {
	w.Traffic = workload.Traffics[number%len(workload.Traffics)]
	for position := range faultsPerRun {
		w.Faults = append(w.Faults, cluster.Faults[(number*faultsPerRun+position)%len(cluster.Faults)])
	}
	w.Compact = number%3 != 2
	return w, []int{100, 10_000}[number/len(workload.Traffics)%2]
}

func runOnMembers(t *testing.T, dir string, w workload.Workload, snapshotCount int) validators.Input {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	c, err := cluster.Start(ctx, cluster.Config{Program: *server, Dir: dir, SnapshotCount: snapshotCount})
	check(t, err)
	input, err := w.Run(ctx, c)
	check(t, errors.Join(err, c.Stop()))
	return input
}

func countResponses(input validators.Input) (succeeded, failed, events int) {
	for _, client := range input.Reports {
		events += client.WatchEventCount()
		for _, op := range client.KeyValue {
			if op.Output.(model.MaybeEtcdResponse).Error == "" {
				succeeded++
			} else {
				failed++
			}
		}
	}
	return succeeded, failed, events
}

// saveInput keeps what the clients observed and what the log holds, because a real run cannot be repeated.
func saveInput(t *testing.T, dir string, input validators.Input) {
	data, err := json.MarshalIndent(input, "", " ")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "input.json"), data, 0o644))
}
