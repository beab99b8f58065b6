package clients

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// next returns the next response of a watch. It fails the test if the watch is closed or reports an error.
func next(t *testing.T, watch clientv3.WatchChan) clientv3.WatchResponse {
	t.Helper()
	response, open := <-watch
	if !open {
		t.Fatal("the watch channel was closed")
	}
	must(t, "watch", response.Err())
	return response
}

func TestWatchWithOptions(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	first, err := client.Put(ctx, "app/watch/options", "1")
	must(t, "put", err)
	watch := client.Watch(ctx, "app/watch/options",
		clientv3.WithRev(first.Header.Revision+1), clientv3.WithPrevKV(), clientv3.WithFilterDelete(), clientv3.WithCreatedNotify())
	expect(t, "Created in the first response", next(t, watch).Created, true)
	_, err = client.Delete(ctx, "app/watch/options")
	must(t, "delete", err)
	_, err = client.Put(ctx, "app/watch/options", "2")
	must(t, "put", err)
	_, err = client.Put(ctx, "app/watch/options", "3")
	must(t, "put", err)
	var seen []string
	for len(seen) < 2 {
		for _, event := range next(t, watch).Events {
			before := "nothing"
			if event.PrevKv != nil {
				before = string(event.PrevKv.Value)
			}
			seen = append(seen, event.Type.String()+" "+before+" to "+string(event.Kv.Value))
		}
	}
	expect(t, "events without the deletion", seen, []string{"PUT nothing to 2", "PUT 2 to 3"})
}

func TestWatchFromCompactedRevisionFails(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	old, err := client.Put(ctx, "app/watch/compacted", "1")
	must(t, "put", err)
	newer, err := client.Put(ctx, "app/watch/compacted", "2")
	must(t, "put", err)
	_, err = client.Compact(ctx, newer.Header.Revision)
	if !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatalf("compaction by a non-root user: got %v, want %v", err, rpctypes.ErrPermissionDenied)
	}
	_, err = loginAs(t, "root").Compact(ctx, newer.Header.Revision, clientv3.WithCompactPhysical())
	must(t, "compact", err)
	response := <-client.Watch(ctx, "app/watch/compacted", clientv3.WithRev(old.Header.Revision))
	if !errors.Is(response.Err(), rpctypes.ErrCompacted) {
		t.Fatalf("watch from a compacted revision: got %v, want %v", response.Err(), rpctypes.ErrCompacted)
	}
	expect(t, "compact revision", response.CompactRevision, newer.Header.Revision)
	_, err = client.Get(ctx, "app/watch/compacted", clientv3.WithRev(old.Header.Revision))
	if !errors.Is(err, rpctypes.ErrCompacted) {
		t.Fatalf("get at a compacted revision: got %v, want %v", err, rpctypes.ErrCompacted)
	}
}

func TestWatchProgressReachesLatestRevision(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	watch := client.Watch(ctx, "app/watch/quiet", clientv3.WithCreatedNotify())
	next(t, watch)
	written, err := client.Put(ctx, "app/watch/elsewhere", "")
	must(t, "put", err)
	// The member that serves the watch may not have applied the write yet, so one request may not be enough.
	for {
		must(t, "request progress", client.RequestProgress(ctx))
		progress := next(t, watch)
		expect(t, "response is a progress notification", progress.IsProgressNotify(), true)
		if progress.Header.Revision >= written.Header.Revision {
			return
		}
	}
}

func TestWatchWithoutPermissionIsDenied(t *testing.T) {
	ctx, otherUser := testContext(t), loginAs(t, "stranger")
	response := <-otherUser.Watch(ctx, "app/", clientv3.WithPrefix())
	// The client exposes this error only as text, so errors.Is cannot match it.
	if response.Err() == nil || !strings.Contains(response.Err().Error(), rpctypes.ErrPermissionDenied.Error()) {
		t.Fatalf("watch without permission: got %v, want %v", response.Err(), rpctypes.ErrPermissionDenied)
	}
}
