package robustness

import (
	"fmt"
	"testing"

	"gatehouse.test/robustness/export"
	"gatehouse.test/robustness/validators"
)

// plantedSeedsMax is the number of seeds within which a planted bug must show. A change of the simulator may move it to any seed.
const plantedSeedsMax = 40

func TestEachValidatorRejectsAPlantedBug(t *testing.T) {
	for _, row := range []struct {
		validator     validators.Name
		scenario, bug string
	}{
		{validators.Linearizability, "restless-leaders", "leader-reads-alone"},
		{validators.Watch, "request-options", "request-options/d"},
		{validators.Serializable, "request-options", "compaction-too-far"},
	} {
		t.Run(string(row.validator), func(t *testing.T) {
			for seed := 1; seed <= plantedSeedsMax; seed++ {
				args := []string{row.scenario, fmt.Sprintf("--seed=%d", seed), "--general"}
				buggy := simulate(t, append(args, "--bug="+row.bug)...)
				if !validateSimulation(t, buggy).Failed(row.validator) {
					continue
				}
				if buggy.verdict != "violation" {
					t.Errorf("seed %d: etcd's validator finds %s, but the simulator says %q", seed, row.bug, buggy.verdict)
				}
				if err := validateSimulation(t, simulate(t, args...)).Err(); err != nil {
					t.Fatalf("seed %d is rejected without the bug too: %v", seed, err)
				}
				fmt.Printf("planted bug %s: rejected by the %s validator on seed %d\n", row.bug, row.validator, seed)
				return
			}
			t.Errorf("%s was not found in %d seeds of %s", row.bug, plantedSeedsMax, row.scenario)
		})
	}
}

func validateSimulation(t *testing.T, run simulation) validators.Verdict {
	t.Helper()
	input, _, err := export.Convert(run.history)
	check(t, err)
	return validators.Run(input)
}
