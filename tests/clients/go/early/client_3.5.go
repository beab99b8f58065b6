//go:build !client34

package main

import clientv3 "go.etcd.io/etcd/client/v3"

type (
	client = clientv3.Client
	config = clientv3.Config
)

const logsInForStreams = true

var (
	newClient = clientv3.New
	opPut     = clientv3.OpPut
	withLease = clientv3.WithLease
	withRev   = clientv3.WithRev
)
