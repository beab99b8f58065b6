// Private variables of etcd that the simulator uses. The linker creates those that a release lacks, with the value zero.

package main

import (
	"os"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// A gauge of Prometheus: an interface whose object begins with its value.
//
//go:linkname appliedGauge go.etcd.io/etcd/server/v3/etcdserver.proposalsApplied
var appliedGauge struct {
	methods unsafe.Pointer
	value   *float64
}

//go:linkname watchBuffer go.etcd.io/etcd/server/v3/storage/mvcc.chanBufLen
var watchBuffer int

//go:linkname watchBufferBefore36 go.etcd.io/etcd/server/v3/mvcc.chanBufLen
var watchBufferBefore36 int

//go:linkname watchBatch go.etcd.io/etcd/server/v3/storage/mvcc.watchBatchMaxRevs
var watchBatch int

//go:linkname watchBatchBefore36 go.etcd.io/etcd/server/v3/mvcc.watchBatchMaxRevs
var watchBatchBefore36 int

//go:linkname checkpointInterval go.etcd.io/etcd/server/v3/lease.defaultLeaseCheckpointInterval
var checkpointInterval time.Duration

// Returns the last index of the last batch that this process has applied completely, or 0 if that is unknown.
func lastAppliedBatch() uint64 {
	if appliedGauge.value == nil {
		return 0
	}
	return uint64(*appliedGauge.value)
}

// etcd has no flags for these limits.
func setLimits() {
	setLimit("watch_buffer", "chanBufLen", &watchBuffer, &watchBufferBefore36)
	setLimit("watch_batch", "watchBatchMaxRevs", &watchBatch, &watchBatchBefore36)
	if text := os.Getenv("GATEHOUSE_LEASE_CHECKPOINT"); text != "" {
		if checkpointInterval == 0 {
			println("the plan sets etcd.lease_checkpoint_ms, but this etcd has no variable lease.defaultLeaseCheckpointInterval")
			os.Exit(2)
		}
		checkpointInterval, _ = time.ParseDuration(text)
	}
}

func setLimit(field, variable string, current, before36 *int) {
	value, err := strconv.Atoi(os.Getenv("GATEHOUSE_" + strings.ToUpper(field)))
	if err != nil {
		return
	}
	if *current == 0 && *before36 == 0 {
		println("the plan sets etcd." + field + ", but this etcd has no variable mvcc." + variable)
		os.Exit(2)
	}
	*current, *before36 = value, value
}
