// Private variables of etcd that the simulator uses. The linker creates those that a release lacks, with the value zero.

package main

import (
	"os"
	"strconv"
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

// Returns the last index of the last batch that this process has applied completely, or 0 if that is unknown.
func lastAppliedBatch() uint64 {
	if appliedGauge.value == nil {
		return 0
	}
	return uint64(*appliedGauge.value)
}

// etcd has no flag for this limit.
func setWatchBuffer() {
	length, err := strconv.Atoi(os.Getenv("GATEHOUSE_WATCH_BUFFER"))
	if err != nil {
		return
	}
	if watchBuffer == 0 && watchBufferBefore36 == 0 {
		println("the plan sets etcd.watch_buffer, but this etcd has no variable mvcc.chanBufLen")
		os.Exit(2)
	}
	watchBuffer, watchBufferBefore36 = length, length
}
