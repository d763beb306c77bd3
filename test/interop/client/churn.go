// The "churn" command: a workload that fragments the database and verifies acknowledged writes.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Writing and deleting records of many sizes leaves free extents of many lengths in the database.

const (
	churnKeys = 300 // per writer
	churnWait = 10 * time.Second
)

// churnKey tracks one key. Each value is derived from an increasing sequence number; 0 means that the key is absent.
type churnKey struct {
	Acked int // last acknowledged state
	Tried int // state if the last request was applied
	Last  int // highest sequence number used
}

func churnName(writer, i int) string { return fmt.Sprintf("/churn/%02d/%04d", writer, i) }

// churnValue returns the value for sequence number n. It is 16 bytes to 16 KB long, or up to 600 KB in 1 % of cases.
func churnValue(name string, n int) string {
	if n == 0 {
		return ""
	}
	unit := fmt.Sprintf("%d %s;", n, name)
	h := uint32(n)*2654435761 ^ uint32(len(name)+int(name[len(name)-1]))*40503
	size := int(16 * math.Pow(1000, float64(h%1000)/1000))
	if h%100 == 0 {
		size = 1000 * int(1+h/100%600)
	}
	return strings.Repeat(unit, size/len(unit)+1)
}

func churnCheck(ctx context.Context, c *clientv3.Client, writers [][]churnKey) {
	for w, keys := range writers {
		r, err := c.Get(ctx, fmt.Sprintf("/churn/%02d/", w), clientv3.WithPrefix())
		die(err)
		stored := map[string]string{}
		for _, kv := range r.Kvs {
			stored[string(kv.Key)] = string(kv.Value)
		}
		for i := range keys {
			k, name, n := &keys[i], churnName(w, i), 0
			if got, isThere := stored[name]; isThere {
				n, err = strconv.Atoi(strings.SplitN(got, " ", 2)[0])
				die(err)
			}
			if (n != k.Acked && n != k.Tried) || stored[name] != churnValue(name, n) {
				die(fmt.Errorf("%s: number %d with %d bytes is stored, %d was acknowledged, %d was tried", name, n, len(stored[name]), k.Acked, k.Tried))
			}
			k.Acked, k.Tried = n, n
		}
	}
}

// churnOne puts or deletes one key. It returns false if the request failed, which means that the server is down.
func churnOne(ctx context.Context, c *clientv3.Client, rng *rand.Rand, name string, k *churnKey) bool {
	ctx, cancel := context.WithTimeout(ctx, churnWait)
	defer cancel()
	var err error
	if rng.Intn(4) == 0 {
		k.Tried = 0
		_, err = c.Delete(ctx, name)
	} else {
		k.Last++
		k.Tried = k.Last
		_, err = c.Put(ctx, name, churnValue(name, k.Tried))
	}
	if err == nil {
		k.Acked = k.Tried
	}
	return err == nil
}

func churnCompact(ctx context.Context, c *clientv3.Client, lag int64) bool {
	ctx, cancel := context.WithTimeout(ctx, churnWait)
	defer cancel()
	r, err := c.Get(ctx, "x")
	if err == nil {
		_, _ = c.Compact(ctx, r.Header.Revision-lag) // fails harmlessly if the revision is already compacted
	}
	return err == nil
}

func churnWrite(ctx context.Context, c *clientv3.Client, seed int64, w int, keys []churnKey, left *atomic.Int64) {
	rng := rand.New(rand.NewSource(seed*1000 + int64(w)))
	for ops := 1; left.Add(-1) >= 0; ops++ {
		i := min(rng.Intn(churnKeys), rng.Intn(churnKeys)) // skewed, so that there are hot and cold keys
		if !churnOne(ctx, c, rng, churnName(w, i), &keys[i]) {
			return
		}
		if w == 0 && ops%100 == 0 && !churnCompact(ctx, c, int64(rng.Intn(500))) {
			return
		}
	}
}

// churn verifies the server against the state file, writes until `ops` operations are done or the server dies, and
// then updates the state file.
func churn(ctx context.Context, c *clientv3.Client, state string, seed int64, clients int, ops int64) {
	writers := make([][]churnKey, clients)
	for i := range writers {
		writers[i] = make([]churnKey, churnKeys)
	}
	stateRead(state, &writers)
	churnCheck(ctx, c, writers)
	fmt.Println("checked")
	var left atomic.Int64
	left.Store(ops)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Add(1)
		go func() {
			defer wg.Done()
			churnWrite(ctx, c, seed, w, writers[w], &left)
		}()
	}
	wg.Wait()
	b, err := json.Marshal(writers)
	die(err)
	die(os.WriteFile(state, b, 0600))
	fmt.Printf("done=%d\n", ops-max(left.Load(), 0))
}
