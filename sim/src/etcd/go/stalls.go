// Lets the simulator stall a goroutine of etcd before it takes a lock or syncs a file. The simulator decides when and for
// how long; this file only names the place, which is called a site.

package main

import (
	"encoding/binary"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Number of functions in the name of a site.
const siteFrames = 3

// The simulator's answer for a site at which it will not stall again.
const never = math.MaxUint64

// Return addresses. There are enough for the hook, the wrappers of a lock and siteFrames callers.
type stack [9]uintptr

type site struct {
	// The frame that asks the simulator for a stall, or nil if there is no need to ask.
	query []byte
}

var (
	sites = map[stack]*site{}
	// Number of goroutines that are stalled now.
	stalled int
	answer  [8]byte
)

func enableStalls(isEnabled bool) {
	sync.SimHook, syscall.SimHook = nil, nil
	if isEnabled {
		sync.SimHook, syscall.SimHook = passSite, passSite
	}
}

// Asking allocates nothing, because addresses decide the order of some maps. A run therefore depends only on the
// stalls that happen, and not on those that the simulator considers.
func passSite() {
	var key stack
	runtime.SimCallers(key[:])
	here := sites[key]
	if here == nil {
		here = &site{}
		if name := siteName(); name != "" {
			here.query = appendFrame(nil, 'Q', 0, []byte(name))
		}
		sites[key] = here
	}
	if here.query == nil || !transfer(syscall.SYS_WRITE, here.query) || !transfer(syscall.SYS_READ, answer[:]) {
		return
	}
	if length := binary.LittleEndian.Uint64(answer[:]); length == never {
		here.query = nil
	} else if length > 0 {
		stalled++
		time.Sleep(time.Duration(length))
		stalled--
	}
}

// Returns the innermost functions of etcd on the stack with their lines, or "" if the goroutine must not stall here.
func siteName() string {
	var callers [16]uintptr
	var names []string
	// The skipped frames are Callers, this function, passSite and the function with the hook.
	frames := runtime.CallersFrames(callers[:runtime.Callers(4, callers[:])])
	for more := true; more && len(names) < siteFrames; {
		var frame runtime.Frame
		frame, more = frames.Next()
		function, _, _ := strings.Cut(frame.Function, "[")
		switch {
		// The step loop asks raft for its status, so neither may sleep.
		case strings.HasPrefix(function, "expvar.") || strings.Contains(function, "/raft/v3."):
			return ""
		case names == nil && isWrapper(function):
		case strings.HasPrefix(function, "go.etcd.io/"):
			names = append(names, fmt.Sprintf("%s:%d", function[strings.LastIndex(function, "/")+1:], frame.Line))
		case names == nil:
			return ""
		}
	}
	return strings.Join(names, " < ")
}

// Whether a function does little more than take a lock or sync, so that its caller says more about the site.
func isWrapper(function string) bool {
	name := strings.ToLower(function[strings.LastIndex(function, ".")+1:])
	if strings.HasPrefix(function, "go.etcd.io/") {
		return strings.HasPrefix(name, "lock") || slices.Contains([]string{"rlock", "fsync", "fdatasync", "logger"}, name)
	}
	return strings.HasPrefix(function, "internal/poll.") || function == "os.(*File).Sync"
}
