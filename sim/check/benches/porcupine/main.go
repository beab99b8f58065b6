// The Go half of benches/beside_porcupine.rs: checks histories with porcupine and prints how long each check took.
//
// The arguments are the number of runs per history, followed by the files. A file is either a Jepsen log for a single
// register or a key-value history with one event per line. The output has one line per file: its name, the verdict, and
// the shortest time in nanoseconds.
package main

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// input and output are the request and the response of an operation, for both the register and the key-value model.
type input struct {
	key, function, value, expected string
}

type output struct {
	value   string
	unknown bool
	refused bool
}

var register = porcupine.Model{
	Init: func() interface{} { return "nil" },
	Step: func(state, in, out interface{}) (bool, interface{}) {
		held, call, told := state.(string), in.(input), out.(output)
		switch call.function {
		case "read":
			return told.unknown || told.value == held, held
		case "write":
			return true, call.value
		default:
			fits := held == call.expected
			if fits {
				held = call.value
			}
			return told.unknown || fits != told.refused, held
		}
	},
}

var keyValue = porcupine.Model{
	PartitionEvent: func(history []porcupine.Event) [][]porcupine.Event {
		parts, keys, of := [][]porcupine.Event{}, map[string]int{}, map[int]string{}
		for _, event := range history {
			if event.Kind == porcupine.CallEvent {
				of[event.Id] = event.Value.(input).key
			}
			part, known := keys[of[event.Id]]
			if !known {
				part = len(parts)
				keys[of[event.Id]] = part
				parts = append(parts, nil)
			}
			parts[part] = append(parts[part], event)
		}
		return parts
	},
	Init: func() interface{} { return "" },
	Step: func(state, in, out interface{}) (bool, interface{}) {
		held, call, told := state.(string), in.(input), out.(output)
		switch call.function {
		case "get":
			return told.unknown || told.value == held, held
		case "put":
			return true, call.value
		default:
			return true, held + call.value
		}
	},
}

var (
	logLine = regexp.MustCompile(`jepsen\.util - (\d+)\s+:(\w+)\s+:(\w+)\s+(.*)$`)
	mapLine = regexp.MustCompile(`^\{:process (\d+), :type :(\w+), :f :(\w+), :key "(.*)", :value (?:nil|"(.*)")\}$`)
)

// read parses a history. A call with an unknown outcome is treated as returning after all other calls.
func read(text string) (porcupine.Model, []porcupine.Event, error) {
	model, events := register, []porcupine.Event{}
	pending, next := map[string]int{}, 0
	for number, line := range strings.Split(strings.TrimSpace(text), "\n") {
		var process, stage, function, key, value string
		if found := logLine.FindStringSubmatch(line); found != nil {
			process, stage, function, value = found[1], found[2], found[3], strings.TrimSpace(found[4])
		} else if found := mapLine.FindStringSubmatch(line); found != nil {
			model = keyValue
			process, stage, function, key, value = found[1], found[2], found[3], found[4], found[5]
		} else {
			return model, nil, fmt.Errorf("line %d is not a valid event", number+1)
		}
		client, _ := strconv.Atoi(process)
		if stage == "invoke" {
			call := input{key: key, function: function, value: value}
			if function == "cas" {
				pair := strings.Fields(strings.Trim(value, "[]"))
				call.expected, call.value = pair[0], pair[1]
			}
			events = append(events, porcupine.Event{ClientId: client, Kind: porcupine.CallEvent, Value: call, Id: next})
			pending[process] = next
			next++
		} else if value != ":timed-out" {
			told := output{value: value, refused: stage == "fail"}
			events = append(events, porcupine.Event{ClientId: client, Kind: porcupine.ReturnEvent, Value: told, Id: pending[process]})
			delete(pending, process)
		} else if function == "read" {
			// A read that timed out constrains nothing, whether or not it was executed.
			events = append(events, porcupine.Event{ClientId: client, Kind: porcupine.ReturnEvent, Value: output{unknown: true}, Id: pending[process]})
			delete(pending, process)
		}
	}
	ended := map[int]bool{}
	for _, event := range events {
		if event.Kind == porcupine.ReturnEvent {
			ended[event.Id] = true
		}
	}
	for _, event := range events {
		if event.Kind == porcupine.CallEvent && !ended[event.Id] {
			events = append(events, porcupine.Event{ClientId: event.ClientId, Kind: porcupine.ReturnEvent, Value: output{unknown: true}, Id: event.Id})
		}
	}
	return model, events, nil
}

func main() {
	runs, err := strconv.Atoi(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	for _, file := range os.Args[2:] {
		text, err := os.ReadFile(file)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		model, events, err := read(string(text))
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", file, err)
			os.Exit(2)
		}
		verdict, shortest := false, time.Duration(1<<62)
		for run := 0; run < runs; run++ {
			begin := time.Now()
			verdict = porcupine.CheckEvents(model, events)
			shortest = min(shortest, time.Since(begin))
		}
		fmt.Printf("%s\t%t\t%d\n", file, verdict, shortest.Nanoseconds())
	}
}
