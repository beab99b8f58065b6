// Package cluster starts, kills and restarts members of the server under test, using the script named by the
// environment variable MEMBERS.
package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Cluster is a running cluster: Names[i] serves its clients at Endpoints[i].
type Cluster struct {
	Names     []string
	Endpoints []string
	directory string
}

// Start starts a new cluster. Its data and logs go to a new subdirectory of the directory named by the environment
// variable CLUSTERS.
func Start(count int, flags ...string) (*Cluster, error) {
	directory, err := os.MkdirTemp(os.Getenv("CLUSTERS"), "cluster-")
	if err != nil {
		return nil, err
	}
	cluster := &Cluster{directory: directory}
	output, err := cluster.members(append([]string{"start", directory, fmt.Sprint(count)}, flags...)...)
	if err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	cluster.Endpoints = strings.Split(output, ",")
	for number := range cluster.Endpoints {
		cluster.Names = append(cluster.Names, fmt.Sprintf("n%d", number+1))
	}
	return cluster, nil
}

// Run starts a three-member cluster with auth enabled, passes it to use, stops it, and returns the exit code from use.
// If the cluster cannot be set up, Run prints the error and returns 1.
func Run(use func(*Cluster) int, prefixes map[string][]string, flags ...string) int {
	cluster, err := Start(3, flags...)
	if err == nil {
		defer func() {
			if err := cluster.Stop(); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}()
		err = cluster.EnableAuth(prefixes)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot set up the test cluster:", err)
		return 1
	}
	return use(cluster)
}

// Kill kills a member immediately, simulating a crash.
func (c *Cluster) Kill(name string) error {
	_, err := c.members("kill", c.directory, name)
	return err
}

// Restart starts a member with its existing data and waits until it serves clients. A member that is still running is
// killed first.
func (c *Cluster) Restart(name string) error {
	_, err := c.members("restart", c.directory, name)
	return err
}

// Stop stops all members.
func (c *Cluster) Stop() error {
	_, err := c.members("stop", c.directory)
	return err
}

func (c *Cluster) members(arguments ...string) (string, error) {
	program := os.Getenv("MEMBERS")
	if program == "" {
		return "", errors.New("MEMBERS is not set: run these tests with `tests/clients/run go`")
	}
	command := exec.Command(program, arguments...)
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("members %s: %w; logs are in %s", arguments[0], err, c.directory)
	}
	return strings.TrimSpace(string(output)), nil
}
