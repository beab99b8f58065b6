package workload

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// compact runs the generator's compaction client until finish is closed.
func compact(ctx context.Context, generator traffic.Traffic, c *client.RecordingClient, finish <-chan struct{}) (err error) {
	defer func() {
		// The plain traffic picks a revision between its last compaction and the revision in Status, and panics if there is
		// none. That is a fault of the server, and it must not end the other runs.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("etcd's compaction client panicked, as it does when the revision in Status decreases: %v", cause)
		}
	}()
	generator.RunCompactLoop(ctx, c, traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: finish})
	return nil
}
