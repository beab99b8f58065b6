// Command early tests the first releases of etcd's Go clients 3.4 and 3.5, with the gRPC releases that they require.
// They differ from later ones in what they send as `:authority`. The cluster's URLs are in the variable ENDPOINTS.
//
// The other dependencies have the versions of ../client-3.5.mod, so that Go does not compile them again.
package main

import (
	"context"
	"log"
	"os"
	"strings"
	"time"
)

const timeout = 30 * time.Second

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*timeout)
	defer cancel()
	urls := strings.Split(os.Getenv("ENDPOINTS"), ",")
	address := strings.TrimPrefix(urls[0], "http://")
	admin := must(newClient(config{Endpoints: urls}))
	must(admin.UserAdd(ctx, "root", "password"))
	must(admin.UserGrantRole(ctx, "root", "root"))
	must(admin.AuthEnable(ctx))
	for _, endpoints := range [][]string{urls, {address}, {urls[0], address}} {
		useEveryService(ctx, endpoints)
	}
	watchAcrossAuthChanges(ctx, urls)
}

func logIn(endpoints []string, user string) *client {
	return must(newClient(config{Endpoints: endpoints, Username: user, Password: "password", DialTimeout: timeout}))
}

// A client that does not log in for a new stream loses its watch at the first change.
func watchAcrossAuthChanges(ctx context.Context, endpoints []string) {
	root := logIn(endpoints, "root")
	must(root.UserAdd(ctx, "alice", "password"))
	must(root.UserGrantRole(ctx, "alice", "root"))
	watch := logIn(endpoints, "alice").Watch(ctx, "watched", withRev(must(root.Put(ctx, "watched", "open")).Header.Revision))
	<-watch
	putAndExpect := func(value string, isDelivered bool) {
		must(logIn(endpoints, "root").Put(ctx, "watched", value))
		events := (<-watch).Events
		expect("event after "+value, len(events) > 0 && string(events[0].Kv.Value) == value, isDelivered)
	}
	must(root.UserChangePassword(ctx, "alice", "password"))
	putAndExpect("the same password", logsInForStreams)
	must(root.AuthDisable(ctx))
	must(must(newClient(config{Endpoints: endpoints})).AuthEnable(ctx))
	putAndExpect("auth off and on", logsInForStreams)
	must(logIn(endpoints, "root").UserChangePassword(ctx, "alice", "new"))
	putAndExpect("a new password", false)
}

func useEveryService(ctx context.Context, endpoints []string) {
	client := logIn(endpoints, "root")
	defer client.Close()
	lease := must(client.Grant(ctx, 60)).ID
	expect("renewed TTL", must(client.KeepAliveOnce(ctx, lease)).TTL, 60)
	first := must(client.Put(ctx, "key", "one")).Header.Revision
	must(client.Txn(ctx).Then(opPut("key", "two", withLease(lease))).Commit())
	expect("value", string(must(client.Get(ctx, "key")).Kvs[0].Value), "two")
	watched := <-client.Watch(ctx, "key", withRev(first))
	expect("watch error", watched.Err(), nil)
	expect("first event", string(watched.Events[0].Kv.Value), "one")
	must(client.Compact(ctx, first+1))
	expect("compacted revision", (<-client.Watch(ctx, "key", withRev(first))).CompactRevision, first+1)
	// This call opens a connection of its own, with another `:authority`.
	leader := must(client.Status(ctx, endpoints[0])).Leader
	expect("leader", leader, must(client.MemberList(ctx)).Members[0].ID)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect[T comparable](what string, got, want T) {
	if got != want {
		log.Panicf("%s: got %v, want %v", what, got, want)
	}
}
