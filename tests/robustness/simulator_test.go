package robustness

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"gatehouse.test/robustness/history"
)

// simulation is the result of one run of the simulator.
type simulation struct {
	history *history.History
	// verdict is the verdict of the simulator's own checker.
	verdict string
}

// simulate runs `gatehouse-sim replay` with the arguments.
func simulate(t *testing.T, args ...string) simulation {
	t.Helper()
	dir := workDir(t)
	command := exec.Command(*simulator, slices.Concat([]string{"replay", "--format=json", "--report=" + dir}, args)...)
	command.Dir = dir
	// The exit code only restates the verdict, and does so inversely with --bug.
	stdout, runErr := command.Output()
	var result struct{ Verdict string }
	if err := json.Unmarshal(stdout, &result); err != nil || result.Verdict == "" {
		if exit, ok := runErr.(*exec.ExitError); ok {
			t.Logf("%s", exit.Stderr)
		}
		t.Fatalf("%s printed no verdict (%v): %s", command, runErr, stdout)
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*.jsonl"))
	check(t, err)
	if len(paths) != 1 {
		t.Fatalf("%s wrote %d histories, want 1", command, len(paths))
	}
	file, err := os.Open(paths[0])
	check(t, err)
	defer file.Close()
	h, err := history.Read(file)
	if err != nil {
		t.Fatalf("cannot read the history of %s, whose verdict is %q: %v", command, result.Verdict, err)
	}
	return simulation{h, result.Verdict}
}
