// Package clients tests the server through the public API of etcd's official Go client.
package clients

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"gatehouse.test/clients/cluster"
)

// tokenTTL is the time after which an unused token expires. It is short so that idle clients have to log in again.
const tokenTTL = 3 * time.Second

// members is the cluster that all tests share, with auth enabled. The user `writer` can read and write only keys under
// `app/`, and the user `stranger` only keys under `other/`.
var members *cluster.Cluster

func TestMain(m *testing.M) {
	os.Exit(cluster.Run(func(started *cluster.Cluster) int {
		members = started
		return m.Run()
	}, map[string][]string{"writer": {"app/"}, "stranger": {"other/"}},
		fmt.Sprintf("--auth-token-ttl=%d", int(tokenTTL.Seconds())), "--bcrypt-cost=4"))
}

// loginAs returns a client logged in as user. The client connects to the given endpoints, or to all members if none are
// given.
func loginAs(t *testing.T, user string, endpoints ...string) *clientv3.Client {
	t.Helper()
	config := members.Config(user)
	if len(endpoints) > 0 {
		config.Endpoints = endpoints
	}
	client, err := clientv3.New(config)
	must(t, "log in as "+user, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// testContext returns a context with the timeout for a whole test.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), cluster.TestTimeout)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func expect(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %#v, want %#v", what, got, want)
	}
}
