package clients

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestMemberListAndMaintenanceCalls(t *testing.T) {
	ctx, root := testContext(t), loginAs(t, "root")
	listed, err := root.MemberList(ctx)
	must(t, "list members", err)
	var urls []string
	leaders := map[uint64]bool{}
	for _, member := range listed.Members {
		urls = append(urls, member.ClientURLs...)
		status, err := root.Status(ctx, member.ClientURLs[0])
		must(t, "status", err)
		expect(t, "ID of the responding member", status.Header.MemberId, member.ID)
		leaders[status.Leader] = true
		_, err = root.HashKV(ctx, member.ClientURLs[0], 0)
		must(t, "hash", err)
		_, err = root.Defragment(ctx, member.ClientURLs[0])
		must(t, "defragment", err)
	}
	expect(t, "number of members and of leaders", []int{len(urls), len(leaders)}, []int{3, 1})
	must(t, "sync the endpoints", root.Sync(ctx))
	expect(t, "number of endpoints", len(root.Endpoints()), 3)
	alarms, err := root.AlarmList(ctx)
	must(t, "list alarms", err)
	expect(t, "number of alarms", len(alarms.Alarms), 0)
}

func TestMoveLeader(t *testing.T) {
	ctx, root := testContext(t), loginAs(t, "root")
	status, err := root.Status(ctx, members.Endpoints[0])
	must(t, "status", err)
	listed, err := root.MemberList(ctx)
	must(t, "list members", err)
	var leader, follower string
	var transferee uint64
	for _, member := range listed.Members {
		if member.ID == status.Leader {
			leader = member.ClientURLs[0]
		} else {
			follower, transferee = member.ClientURLs[0], member.ID
		}
	}
	if _, err := loginAs(t, "root", follower).MoveLeader(ctx, transferee); !errors.Is(err, rpctypes.ErrNotLeader) {
		t.Fatalf("MoveLeader on a follower: got %v, want %v", err, rpctypes.ErrNotLeader)
	}
	_, err = loginAs(t, "root", leader).MoveLeader(ctx, transferee)
	must(t, "move the leader", err)
	status, err = root.Status(ctx, follower)
	must(t, "status", err)
	expect(t, "the new leader", status.Leader, transferee)
}

func TestSnapshot(t *testing.T) {
	ctx := testContext(t)
	stream, err := loginAs(t, "root", members.Endpoints[0]).Snapshot(ctx)
	must(t, "snapshot", err)
	defer stream.Close()
	all, err := io.ReadAll(stream)
	must(t, "read the snapshot", err)
	if len(all) <= sha256.Size {
		t.Fatalf("the snapshot is too short: %d bytes", len(all))
	}
	content, checksum := all[:len(all)-sha256.Size], all[len(all)-sha256.Size:]
	sum := sha256.Sum256(content)
	expect(t, "the trailing checksum matches", bytes.Equal(checksum, sum[:]), true)

	stream, err = loginAs(t, "writer", members.Endpoints[0]).Snapshot(ctx)
	if err == nil {
		defer stream.Close()
		_, err = io.ReadAll(stream)
	}
	if !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatalf("snapshot by a non-root user: got %v, want %v", err, rpctypes.ErrPermissionDenied)
	}
}
