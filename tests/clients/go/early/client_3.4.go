//go:build client34

package main

import "go.etcd.io/etcd/clientv3"

type (
	client = clientv3.Client
	config = clientv3.Config
)

const logsInForStreams = false

var (
	newClient = clientv3.New
	opPut     = clientv3.OpPut
	withLease = clientv3.WithLease
	withRev   = clientv3.WithRev
)
