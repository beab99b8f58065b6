//go:build client34

package main

import "go.etcd.io/etcd/clientv3"

type config = clientv3.Config

var (
	newClient = clientv3.New
	opPut     = clientv3.OpPut
	withLease = clientv3.WithLease
	withRev   = clientv3.WithRev
)
