package export

import (
	"cmp"
	"slices"

	"gatehouse.test/robustness/history"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// watchBuilder assembles the responses of one watch.
//
// The model watches one key or one prefix, without filters. Any other watch is widened to all keys, and the events that it was
// right not to receive are merged in from the log. A missing, repeated or unwanted event then still breaks a guarantee.
type watchBuilder struct {
	op    *history.Op
	watch model.WatchOperation
	// pending holds the events of the log that the exported watch covers and that the merge has not passed yet.
	pending []model.PersistedEvent
}

// addWatch exports a watch that was created successfully.
func (e *exporter) addWatch(call *history.Call, replay *model.EtcdReplay) {
	op, reply := &call.Op, &call.Outcome.Reply
	request := model.WatchRequest{
		Key:        op.Key,
		Revision:   cmp.Or(op.StartRevision, reply.Revision+1),
		WithPrefix: op.RangeEnd != "",
		WithPrevKV: op.Options.PrevKV,
	}
	if request.WithPrefix && op.RangeEnd != clientv3.GetPrefixRangeEnd(op.Key) {
		request.Key = ""
	}
	if request.Key != op.Key || op.Options.NoPut || op.Options.NoDelete {
		e.counts["rewritten: watches with a filter or a range that is no prefix"]++
	}
	b := watchBuilder{op: op, watch: model.WatchOperation{Request: request}, pending: replay.EventsForWatch(request)}
	progress := reply.Notifications()
	for position, change := range reply.Watched.Changes {
		for ; len(progress) > 0 && progress[0].EventsBefore <= int64(position); progress = progress[1:] {
			b.addProgress(progress[0].Revision)
		}
		event := e.watchEvent(change)
		if position < len(reply.KVs) && reply.KVs[position].Key != "" {
			event.PrevValue = new(valueRevision(reply.KVs[position]))
		}
		b.addObserved(event)
	}
	if changes := reply.Watched.Changes; len(changes) > 0 {
		b.mergeThrough(changes[len(changes)-1].Revision)
	}
	for _, notification := range progress {
		b.addProgress(notification.Revision)
	}
	e.report.Watch = append(e.report.Watch, e.splitWatch(b.watch, replay)...)
	e.counts["exported: watches"]++
	e.counts["exported: watch events"] += len(reply.Watched.Changes)
	e.counts["exported: progress notifications"] += len(reply.Notifications())
}

// splitWatch splits a watch around each revision that changes one key twice, because the validators take the second change for
// a repeated event. It does so only if the watch received exactly the log's events of that revision.
func (e *exporter) splitWatch(watch model.WatchOperation, replay *model.EtcdReplay) []model.WatchOperation {
	for position, response := range watch.Responses {
		if !changesKeyTwice(response) || !equalsLog(response, replay.EventsForWatch(watch.Request)) {
			continue
		}
		e.counts["rewritten: watched revisions that change a key twice"]++
		before, after := watch, watch
		// The notification makes the validators require all earlier events, and reject later ones.
		end := model.WatchResponse{IsProgressNotify: true, Revision: response.Revision - 1}
		before.Responses = append(slices.Clone(watch.Responses[:position]), end)
		after.Request.Revision = response.Revision + 1
		// This one makes them reject events and notifications that go back before the revision.
		start := model.WatchResponse{IsProgressNotify: true, Revision: response.Revision}
		after.Responses = append([]model.WatchResponse{start}, watch.Responses[position+1:]...)
		return append(e.splitWatch(after, replay), before)
	}
	return []model.WatchOperation{watch}
}

func changesKeyTwice(response model.WatchResponse) bool {
	keys := map[string]bool{}
	for _, event := range response.Events {
		keys[event.Key] = true
	}
	return len(keys) < len(response.Events)
}

func equalsLog(response model.WatchResponse, log []model.PersistedEvent) bool {
	logged := slices.DeleteFunc(slices.Clone(log), func(event model.PersistedEvent) bool { return event.Revision != response.Revision })
	return slices.EqualFunc(response.Events, logged, func(got model.WatchEvent, want model.PersistedEvent) bool {
		return got.PersistedEvent == want
	})
}

// watchEvent converts an event. Histories do not say whether it created its key, so that comes from the log.
func (e *exporter) watchEvent(change history.Change) model.WatchEvent {
	var event model.WatchEvent
	event.Type, event.Key, event.Revision = model.DeleteOperation, change.Key, change.Revision
	if change.Value != nil {
		event.Type, event.Value = model.PutOperation, value(*change.Value)
		event.IsCreate = len(e.at(change.Revision-1).store.find(change.Key, "")) == 0
	}
	return event
}

func (b *watchBuilder) addObserved(event model.WatchEvent) {
	b.merge(slices.Index(b.pending, event.PersistedEvent) + 1)
	b.append(event)
}

func (b *watchBuilder) addProgress(revision int64) {
	b.mergeThrough(revision)
	b.watch.Responses = append(b.watch.Responses, model.WatchResponse{IsProgressNotify: true, Revision: revision})
}

func (b *watchBuilder) mergeThrough(revision int64) {
	count := 0
	for count < len(b.pending) && b.pending[count].Revision <= revision {
		count++
	}
	b.merge(count)
}

// merge passes the next count events of the log, and appends those that the original watch excludes.
func (b *watchBuilder) merge(count int) {
	for _, event := range b.pending[:count] {
		isFiltered := b.op.Options.NoPut && event.Type == model.PutOperation ||
			b.op.Options.NoDelete && event.Type == model.DeleteOperation
		if isFiltered || !inRange(event.Key, b.op.Key, b.op.RangeEnd) {
			b.append(model.WatchEvent{PersistedEvent: event})
		}
	}
	b.pending = b.pending[count:]
}

// append groups adjacent events of one revision into one response, because histories do not record where responses end.
func (b *watchBuilder) append(event model.WatchEvent) {
	responses := b.watch.Responses
	if last := len(responses) - 1; last < 0 || responses[last].IsProgressNotify || responses[last].Revision != event.Revision {
		responses = append(responses, model.WatchResponse{Revision: event.Revision})
	}
	last := &responses[len(responses)-1]
	last.Events = append(last.Events, event)
	b.watch.Responses = responses
}
