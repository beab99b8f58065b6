//go:build !client34

package main

import clientv3 "go.etcd.io/etcd/client/v3"

type config = clientv3.Config

var (
	newClient = clientv3.New
	opPut     = clientv3.OpPut
	withLease = clientv3.WithLease
	withRev   = clientv3.WithRev
)
