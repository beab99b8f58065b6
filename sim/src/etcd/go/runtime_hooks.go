// Added to Go's runtime: a clock and a random number generator that the simulator controls, and a fast stack trace.

package runtime

import "unsafe"

var (
	simRandomState uint64
	// Value of the virtual clock when the process starts.
	simStart int64
	// Difference between the wall clock and the virtual clock, in nanoseconds.
	simWallOffset int64
)

// Packages seed their own generators from the time of day before main runs, as raft 3.5 does for its election timeouts.
// No two processes may therefore start at the same time.
func init() {
	var hash uint32
	for _, digit := range []byte(gogetenv("GATEHOUSE_SEED")) {
		hash = hash*31 + uint32(digit)
	}
	simWallOffset = int64(hash)
}

// SimStart seeds the generator, and makes the current time the origin of SimSetClock and SimNextTimer.
func SimStart(seed uint64) {
	simRandomState, simStart = seed, faketime
}

// SimSetClock jumps to a later time. Timers that it skips fire late, as they do in a process that was paused.
func SimSetClock(elapsed, unixNanos int64) {
	faketime = max(faketime, simStart+elapsed)
	simWallOffset = unixNanos - faketime
}

// SimNextTimer returns the time at which the next timer is due.
func SimNextTimer() int64 {
	return timeSleepUntil() - simStart
}

func simNow() (sec int64, nsec int32, mono int64) {
	wall := faketime + simWallOffset
	return wall / 1e9, int32(wall % 1e9), faketime
}

// The scheduler and the allocator keep their own generator, because the number of their draws depends on the host.
//
//go:nosplit
func simIsSeeded() bool {
	current := getg()
	return current == current.m.curg && current.m.locks == 0
}

// SplitMix64.
//
//go:nosplit
func simRandom() uint64 {
	simRandomState += 0x9e3779b97f4a7c15
	z := (simRandomState ^ simRandomState>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// SimFill fills the buffer with seeded random bytes.
func SimFill(buffer []byte) {
	for i := range buffer {
		buffer[i] = byte(simRandom())
	}
}

// SimCallers fills the buffer with return addresses. It follows frame pointers, which is fast enough for every lock.
//
//go:noinline
func SimCallers(buffer []uintptr) {
	fpTracebackPCs(unsafe.Pointer(getfp()), buffer)
}
