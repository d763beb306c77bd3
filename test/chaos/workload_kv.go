package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// The clients move to a new group of keys after this many operations. Porcupine checks each group separately, because
// its memory grows with the square of the number of operations.
const operationsPerGroup = 2000

func (w *workload) runKV(ctx context.Context, m *member, rng *rand.Rand, client int) {
	cfg := w.cluster.cfg
	interval := time.Second * time.Duration(cfg.members*kvClientsPerMember) / time.Duration(cfg.rate)
	kinds := []opKind{opGet, opGet, opList, opPut, opPut, opMove}
	var previous operation
	for w.pace(ctx, jitter(rng, interval)) {
		number := w.started.Add(1)
		op := operation{Client: client, Member: m.name, Kind: kinds[rng.IntN(len(kinds))],
			Group: int(number / operationsPerGroup), Key: rng.IntN(keysPerGroup)}
		op.Other = (op.Key + 1 + rng.IntN(keysPerGroup-1)) % keysPerGroup
		if previous.Kind == opGet && previous.Error == "" && rng.IntN(4) > 0 {
			op.Kind, op.Group, op.Key, op.Expect = opCAS, previous.Group, previous.Key, previous.Seen[previous.Key].Mod
		}
		value := ""
		if op.Kind != opGet && op.Kind != opList {
			value = randomValue(rng, number)
			op.Value = digest([]byte(value))
		}

		op.Call = w.history.now()
		_, err := request(ctx, func(ctx context.Context) (any, error) { return nil, op.send(ctx, m.client, value) })
		op.Return = w.history.now()
		if err != nil {
			op.Error = err.Error()
		} else {
			w.kvSuccesses.Add(1)
		}
		w.history.update(func(h *history) { h.Operations = append(h.Operations, op) })
		previous = op
	}
}

// randomValue returns a unique value. A few are large, so that values span pages and the WAL changes segments.
func randomValue(rng *rand.Rand, number int64) string {
	repeats := 1 + rng.IntN(40)
	if rng.IntN(30) == 0 {
		repeats = 1 + rng.IntN(16000)
	}
	return strings.Repeat(fmt.Sprintf("v%d ", number), repeats)
}

// send executes the operation and stores its result.
func (op *operation) send(ctx context.Context, client *clientv3.Client, value string) error {
	key := groupKey(op.Group, op.Key)
	switch op.Kind {
	case opGet, opList:
		get := clientv3.OpGet(key)
		if op.Kind == opList {
			get = clientv3.OpGet(groupKeyPrefix(op.Group), clientv3.WithPrefix())
		}
		response, err := client.Do(ctx, get)
		if err == nil {
			op.setResult(response.Get().Header.Revision, false, response.Get().Kvs...)
		}
		return err
	case opPut:
		response, err := client.Put(ctx, key, value, clientv3.WithPrevKV())
		if err == nil {
			op.setResult(response.Header.Revision, true, response.PrevKv)
		}
		return err
	case opCAS:
		response, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", op.Expect)).
			Then(clientv3.OpGet(key), clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
		if err == nil {
			op.setResult(response.Header.Revision, response.Succeeded, response.Responses[0].GetResponseRange().Kvs...)
		}
		return err
	default:
		response, err := client.Txn(ctx).
			Then(clientv3.OpDelete(key, clientv3.WithPrevKV()), clientv3.OpPut(groupKey(op.Group, op.Other), value)).Commit()
		if err == nil {
			op.setResult(response.Header.Revision, true, response.Responses[0].GetResponseDeleteRange().PrevKvs...)
		}
		return err
	}
}

func (op *operation) setResult(revision int64, wrote bool, seen ...*mvccpb.KeyValue) {
	op.Revision, op.Wrote = revision, wrote
	for _, kv := range seen {
		if kv == nil {
			continue
		}
		index, c := op.Key, cell{Value: "unexpected key " + string(kv.Key)}
		for i := range keysPerGroup {
			if string(kv.Key) == groupKey(op.Group, i) {
				index, c = i, cellOf(kv)
			}
		}
		op.Seen[index] = c
	}
}
