package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// watch follows all keys through one member. When a watch is canceled, it starts the next one at the first missing
// revision, or at the compaction that removed it. It has no timeout, so a watch that stalls is detected.
func (w *workload) watch(ctx context.Context, m *member) {
	for next := int64(firstRevision); ctx.Err() == nil; sleep(ctx, retryInterval) {
		session := &watchSession{Member: m.name, Start: next}
		watcher := clientv3.NewWatcher(m.client) // a new stream gets a new token
		options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithRev(next), clientv3.WithProgressNotify()}
		for response := range watcher.Watch(ctx, rootPrefix, options...) {
			record := watchResponse{At: w.history.now(), Compacted: response.CompactRevision}
			next = max(next, response.CompactRevision)
			if err := response.Err(); err != nil {
				session.Error = err.Error()
			} else if response.IsProgressNotify() {
				record.Progress = response.Header.Revision
			}
			for _, e := range response.Events {
				record.Events = append(record.Events, eventOf(e))
				next = e.Kv.ModRevision + 1
				w.watched[m].Store(e.Kv.ModRevision)
			}
			session.Responses = append(session.Responses, record)
		}
		watcher.Close()
		w.history.update(func(h *history) { h.Watches = append(h.Watches, session) })
	}
}

func eventOf(e *clientv3.Event) event {
	result := event{Revision: e.Kv.ModRevision, Key: string(e.Kv.Key)}
	if e.Type == clientv3.EventTypePut {
		result.Cell = cellOf(e.Kv)
	}
	return result
}
