package robustness

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"gatehouse.test/robustness/export"
	"gatehouse.test/robustness/validators"
)

// Seeds are used until enough histories have been validated. Too many that cannot be validated fail the test, so that a new kind
// of request cannot silently empty it.
func TestSimulatedHistoriesAreAccepted(t *testing.T) {
	names := strings.Split(*profiles, ",")
	leftOutMax := 5 + *histories/4
	totals := export.Counts{}
	accepted, failed, leftOut := 0, 0, 0
	for seed := *firstSeed; accepted+failed < *histories && leftOut <= leftOutMax; seed++ {
		profile := names[seed%len(names)]
		var reason string
		ok := t.Run(fmt.Sprintf("%s-%d", profile, seed), func(t *testing.T) {
			reason = validateSeed(t, profile, seed, totals)
		})
		switch {
		case !ok:
			failed++
		case reason == "":
			accepted++
		default:
			leftOut++
			totals["histories left out: "+reason]++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(totals)) {
		fmt.Printf("%9d  %s\n", totals[name], name)
	}
	fmt.Printf("simulated histories: %d accepted, %d failed, %d left out\n", accepted, failed, leftOut)
	if leftOut > leftOutMax {
		t.Errorf("more than %d histories were left out; extend package export", leftOutMax)
	}
}

// validateSeed requires both oracles to accept the run of a seed. It returns the reason if etcd's validators cannot judge it.
func validateSeed(t *testing.T, profile string, seed int, totals export.Counts) (leftOut string) {
	run := simulate(t, profile+":"+strconv.Itoa(seed))
	if run.verdict != "ok" {
		t.Errorf("the simulator's verdict is %q", run.verdict)
	}
	input, counts, err := export.Convert(run.history)
	if errors.Is(err, export.ErrUnsupported) {
		return err.Error()
	}
	check(t, err)
	if !counts.AnyExported() {
		return "no request for keys succeeded"
	}
	for name, count := range counts {
		totals[name] += count
	}
	if err := validators.Run(input).Err(); err != nil {
		t.Errorf("etcd's validators reject `gatehouse-sim replay %s:%d`, and the simulator says %q:\n%v",
			profile, seed, run.verdict, err)
	}
	return ""
}
