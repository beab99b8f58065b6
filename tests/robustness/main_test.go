// Package robustness checks simulated histories and real clusters with etcd's robustness validators. The script `run` describes them.
package robustness

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
)

var (
	server    = flag.String("server", "", "path of the real server")
	simulator = flag.String("sim", "", "path of the simulator")
	output    = flag.String("output", "", "directory that keeps the files of failed tests")
	histories = flag.Int("histories", 20, "number of simulated histories that the validators must accept")
	firstSeed = flag.Int("first-seed", 1, "seed of the first simulated history")
	profiles  = flag.String("profiles", "default,disk,auth,jwt", "fuzz profiles, which the seeds use in turn")
	runs      = flag.Int("runs", 2, "number of runs on real members")
	firstRun  = flag.Int("first-run", 0, "number of the first run on real members, which selects its traffic and faults")
)

// workDir returns an empty directory that is kept only if the test fails.
func workDir(t *testing.T) string {
	t.Helper()
	if *output == "" {
		t.Fatal("-output is not set; start these tests with tests/robustness/run")
	}
	dir := filepath.Join(*output, t.Name())
	check(t, os.RemoveAll(dir))
	check(t, os.MkdirAll(dir, 0o755))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("files kept in", dir)
			return
		}
		check(t, os.RemoveAll(dir))
	})
	return dir
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
