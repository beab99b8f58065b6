// Replaces etcd's main function. etcd runs only during a step, which the simulator requests on descriptor 0.
// ../process.rs describes the frames.

package main

import (
	"encoding/binary"
	"encoding/json"
	"expvar"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

const headerBytes = 13

var outbox []byte

// The kernel would name the process after the descriptor through which it was started.
var processName = [16]byte{'e', 't', 'c', 'd', '-', 's', 'i', 'm'}

func main() {
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_NAME, uintptr(unsafe.Pointer(&processName)), 0)
	if directory := os.Getenv("GATEHOUSE_REMOVE"); directory != "" {
		removeAfterExit(directory)
		return
	}
	seed, _ := strconv.ParseUint(os.Getenv("GATEHOUSE_SEED"), 16, 64)
	memory, _ := strconv.ParseUint(os.Getenv("GATEHOUSE_MEMORY"), 10, 64)
	// A member that loops never notices that descriptor 0 is closed.
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_PDEATHSIG, uintptr(syscall.SIGKILL), 0)
	// This fails only if the limit is lower already.
	_ = syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memory, Max: memory})
	runtime.MemProfileRate = 0
	runtime.SimStart(seed)
	installNetwork()
	setLimits()
	receive()
	go func() {
		etcdmain.Main(os.Args)
		os.Exit(0)
	}()
	for {
		// The virtual clock advances only when all other goroutines are blocked.
		time.Sleep(1)
		reportRaftStatus()
		flushConnections()
		send('I', uint64(runtime.SimNextTimer()), nil)
		if !transfer(syscall.SYS_WRITE, outbox) {
			os.Exit(0)
		}
		outbox = outbox[:0]
		receive()
	}
}

// Waits until the simulator has ended, in whatever way, and removes its directory.
func removeAfterExit(directory string) {
	transfer(syscall.SYS_READ, make([]byte, 1))
	// A member that is being killed can still create a file.
	for attempt := 0; attempt < 50 && os.RemoveAll(directory) != nil; attempt++ {
		_ = syscall.Nanosleep(&syscall.Timespec{Nsec: 100e6}, nil)
	}
}

func send(kind byte, number uint64, data []byte) {
	outbox = appendFrame(outbox, kind, number, data)
}

func appendFrame(frames []byte, kind byte, number uint64, data []byte) []byte {
	frames = binary.LittleEndian.AppendUint64(append(frames, kind), number)
	return append(binary.LittleEndian.AppendUint32(frames, uint32(len(data))), data...)
}

// Reads the frames of one step.
func receive() {
	read := func(length int) []byte {
		buffer := make([]byte, length)
		if !transfer(syscall.SYS_READ, buffer) {
			os.Exit(0)
		}
		return buffer
	}
	for {
		header := read(headerBytes)
		number, data := binary.LittleEndian.Uint64(header[1:]), read(int(binary.LittleEndian.Uint32(header[9:])))
		switch header[0] {
		case 'T':
			runtime.SimSetClock(int64(number), int64(binary.LittleEndian.Uint64(data)))
			return
		case 'E':
			enableStalls(number != 0)
		default:
			deliver(header[0], number, data)
		}
	}
}

// Reads or writes the whole buffer. A raw system call keeps the only processor, so no goroutine runs meanwhile.
func transfer(call uintptr, buffer []byte) bool {
	for len(buffer) > 0 {
		count, _, errno := syscall.RawSyscall(call, 0, uintptr(unsafe.Pointer(&buffer[0])), uintptr(len(buffer)))
		if errno == syscall.EINTR {
			continue
		}
		if errno != 0 || count == 0 {
			return false
		}
		buffer = buffer[count:]
	}
	return true
}

type raftStatus struct {
	ID       uint64   `json:"id"`
	Term     uint64   `json:"term"`
	IsLeader bool     `json:"is_leader"`
	Applied  uint64   `json:"applied"`
	Voters   []uint64 `json:"voters"`
	Learners []uint64 `json:"learners"`
}

var (
	reported raftStatus
	// The commit index and the applied index that were reported last.
	reportedProgress [2]uint64
)

// Reports a change of this member's log position, term, role or view of the membership. The source is the variable that
// etcd publishes at /debug/vars. Its type differs between releases, hence the reflection.
func reportRaftStatus() {
	// The variable cannot be read before raft has started or after it has stopped.
	defer func() { _ = recover() }()
	value := reflect.ValueOf(expvar.Get("raft.status").(expvar.Func).Value())
	basic, config := value.FieldByName("BasicStatus"), value.FieldByName("Config")
	number := func(of reflect.Value, name string) uint64 {
		return reflect.Indirect(reflect.Indirect(of).FieldByName(name)).Uint()
	}
	status := raftStatus{
		ID:       number(basic, "ID"),
		Term:     number(basic.FieldByName("HardState"), "Term"),
		Applied:  reported.Applied,
		Voters:   sortedKeys(config.FieldByName("Voters").Index(0)),
		Learners: sortedKeys(config.FieldByName("Learners")),
	}
	status.IsLeader = number(basic.FieldByName("SoftState"), "Lead") == status.ID
	progress := [2]uint64{number(basic.FieldByName("HardState"), "Commit"), number(basic, "Applied")}
	// A patched etcd may also wait where a release does not, which has the effect of a stall.
	applied := lastAppliedBatch()
	if status.ID != 0 && (stalled > 0 || applied != 0 && applied != progress[1]) {
		// Raft counts an entry as applied once it has handed it over, and the log may be written in any later step.
		reportedProgress = [2]uint64{}
		send('p', progress[0], binary.LittleEndian.AppendUint64(nil, applied))
	} else if status.ID != 0 && progress != reportedProgress {
		reportedProgress = progress
		send('P', progress[0], binary.LittleEndian.AppendUint64(nil, progress[1]))
	}
	if status.ID == 0 || reflect.DeepEqual(status, reported) {
		return
	}
	status.Applied = progress[1]
	reported = status
	text, _ := json.Marshal(status)
	send('S', 0, text)
}

func sortedKeys(set reflect.Value) []uint64 {
	keys := []uint64{}
	for _, key := range set.MapKeys() {
		keys = append(keys, key.Uint())
	}
	slices.Sort(keys)
	return keys
}
