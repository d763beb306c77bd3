// SPDX-License-Identifier: Apache-2.0

// kube_load sends the traffic of Kubernetes through the official Go client, for bench_kube.py.
//
// usage: kube_load [flags] fill|update|list
//
// It prints "ready" when it has connected, and starts when it reads a line, so that the caller can measure the servers
// without the preparation. It then prints its result as JSON. Any failed request or wrong value ends it with status 1.
package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	leasePrefix = "/registry/leases/"
	podPrefix   = "/registry/pods/"
	leaseBytes  = 500
	podBytes    = 5 << 10
	podShare    = 5     // one update in five is a pod
	pageObjects = 10000 // of kube-apiserver's watch cache
	workers     = 200   // each owns a share of the objects, so no two updates conflict
	hangTimeout = 10 * time.Minute
)

var (
	endpoints = flag.String("endpoints", "", "client URLs, separated by commas")
	objects   = flag.Int("objects", 50000, "number of leases, and of pods")
	rate      = flag.Int("rate", 1000, "updates per second; 0: as many as possible")
	duration  = flag.Duration("duration", 15*time.Second, "of the updates")
	compact   = flag.Bool("compact", false, "compact after the first tenth of the updates")
	certs     = flag.String("certs", "", "directory with ca.crt, client.crt and client.key")
	interval  = flag.Duration("compact-every", 0, "compact to the revision of one interval ago, as kube-apiserver does")
	text      = makeText()
	clients   []*clientv3.Client // one per member
	ctx       context.Context
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// makeText returns field names with short random values. Like Kubernetes objects, it compresses to about a third.
func makeText() []byte {
	r := rand.New(rand.NewSource(1))
	names := strings.Fields("name namespace uid image containerPort mountPath lastTransitionTime manager app.kubernetes.io/instance")
	var b []byte
	for len(b) < 1<<20 {
		b = fmt.Appendf(b, `"%s":"kube-system-%06x",`, names[r.Intn(len(names))], r.Intn(1<<24))
	}
	return b
}

// Objects from 0 are leases, and those from *objects are pods.
func keyOf(object int) string {
	prefix := leasePrefix
	if object >= *objects {
		prefix = podPrefix
	}
	return fmt.Sprintf("%snamespace-%02d/object-%07d", prefix, object%50, object)
}

func objectOf(kv *mvccpb.KeyValue) int {
	return must(strconv.Atoi(string(kv.Key[len(kv.Key)-7:])))
}

// valueOf is a function of the object and its version, so any reader can verify a value.
func valueOf(object int, version int64) []byte {
	size := leaseBytes
	if object >= *objects {
		size = podBytes
	}
	at := (object*7919 + int(version)*104729) % (len(text) - size)
	return text[at : at+size]
}

func verify(kv *mvccpb.KeyValue) {
	if !bytes.Equal(kv.Value, valueOf(objectOf(kv), kv.Version)) {
		log.Fatalf("%s has a wrong value at revision %d", kv.Key, kv.ModRevision)
	}
}

func inParallel(count int, run func(worker int)) {
	var group sync.WaitGroup
	for i := range count {
		group.Go(func() { run(i) })
	}
	group.Wait()
}

func awaitStart() {
	fmt.Println("ready")
	must(bufio.NewReader(os.Stdin).ReadString('\n'))
}

// fill creates the objects in random order, as a cluster does over time.
func fill() map[string]any {
	const batch, writers = 20, 8
	order := rand.New(rand.NewSource(1)).Perm(2 * *objects)
	awaitStart()
	inParallel(writers, func(worker int) {
		for at := worker * batch; at < len(order); at += writers * batch {
			var puts []clientv3.Op
			for _, object := range order[at:min(at+batch, len(order))] {
				puts = append(puts, clientv3.OpPut(keyOf(object), string(valueOf(object, 1))))
			}
			must(clients[worker%len(clients)].Txn(ctx).Then(puts...).Commit())
		}
	})
	return map[string]any{"ops": len(order)}
}

// list reads all pods from each member, in pages of one revision, as kube-apiserver does.
func list() map[string]any {
	var latencies []time.Duration
	awaitStart()
	begin := time.Now()
	for _, c := range clients {
		count, from, revision := 0, podPrefix, int64(0)
		for more := true; more; {
			sent := time.Now()
			page := must(c.Get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(podPrefix)),
				clientv3.WithLimit(pageObjects), clientv3.WithRev(revision)))
			latencies = append(latencies, time.Since(sent))
			for _, kv := range page.Kvs {
				verify(kv)
				from = string(kv.Key) + "\x00"
			}
			if revision == 0 {
				revision = page.Header.Revision
			}
			count, more = count+len(page.Kvs), page.More
		}
		if count != *objects {
			log.Fatalf("listed %d of %d pods", count, *objects)
		}
	}
	return summary(len(clients)**objects, begin, latencies)
}

// watch verifies the events of all revisions after `revision`, and returns when it has seen the one that `last` sends.
// Each revision is one update, so a missing event is a gap.
func watch(events clientv3.WatchChan, revision int64, last <-chan int64) {
	for end := int64(-1); revision != end; {
		select {
		case end = <-last:
		case response := <-events:
			if response.Err() != nil || ctx.Err() != nil {
				log.Fatalf("the watch ended at revision %d: %v %v", revision, response.Err(), ctx.Err())
			}
			for _, e := range response.Events {
				revision++
				if e.Kv.ModRevision != revision || e.PrevKv == nil || e.PrevKv.Version+1 != e.Kv.Version {
					log.Fatalf("expected the update of revision %d, got %s at %d", revision, e.Kv.Key, e.Kv.ModRevision)
				}
				verify(e.Kv)
				verify(e.PrevKv)
			}
		}
	}
}

// guardedUpdate is kube-apiserver's update: a put if the object is unchanged, and otherwise a read.
func guardedUpdate(c *clientv3.Client, kv *mvccpb.KeyValue) {
	key := string(kv.Key)
	response := must(c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", kv.ModRevision)).
		Then(clientv3.OpPut(key, string(valueOf(objectOf(kv), kv.Version+1)))).Else(clientv3.OpGet(key)).Commit())
	if !response.Succeeded {
		log.Fatalf("%s was changed by another writer", key)
	}
	kv.ModRevision, kv.Version = response.Header.Revision, kv.Version+1
}

// runWorker makes every update whose number is `worker` modulo `workers`. With a rate, the loop is open: each update has
// a fixed time, and its latency counts from that time even if the worker is late.
func runWorker(worker int, begin time.Time, state []*mvccpb.KeyValue) (latencies []time.Duration) {
	r := rand.New(rand.NewSource(begin.UnixNano() + int64(worker)))
	for n := worker; ; n += workers {
		due := time.Now()
		if *rate > 0 {
			due = begin.Add(time.Duration(n) * time.Second / time.Duration(*rate))
		}
		if due.Sub(begin) >= *duration {
			return latencies
		}
		time.Sleep(time.Until(due))
		object := r.Intn(*objects/workers)*workers + worker
		if r.Intn(podShare) == 0 {
			object += *objects
		}
		guardedUpdate(clients[worker%len(clients)], state[object])
		latencies = append(latencies, time.Since(due))
	}
}

func compactPeriodically(revision int64) {
	for at := *interval; at > 0 && at < *duration; at += *interval {
		time.Sleep(*interval)
		revision = must(clients[0].Compact(ctx, revision+1)).Header.Revision
	}
}

func update() map[string]any {
	all := must(clients[0].Get(ctx, "/registry/", clientv3.WithPrefix(), clientv3.WithKeysOnly()))
	first, state := all.Header.Revision, make([]*mvccpb.KeyValue, 2**objects)
	for _, kv := range all.Kvs {
		state[objectOf(kv)] = kv
	}
	var background sync.WaitGroup
	last := make([]chan int64, len(clients))
	for i, c := range clients {
		last[i] = make(chan int64, 1)
		must(c.Get(ctx, "/")) // the member has applied `first`
		events := c.Watch(ctx, "/registry/", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		<-events
		background.Go(func() { watch(events, first, last[i]) })
	}
	awaitStart()
	begin, perWorker := time.Now(), make([][]time.Duration, workers)
	if *compact {
		background.Go(func() {
			time.Sleep(*duration / 10)
			must(clients[0].Compact(ctx, first))
		})
	}
	background.Go(func() { compactPeriodically(first) })
	inParallel(workers, func(worker int) { perWorker[worker] = runWorker(worker, begin, state) })
	latencies := slices.Concat(perWorker...)
	result := summary(len(latencies), begin, latencies)
	for _, end := range last {
		end <- first + int64(len(latencies))
	}
	background.Wait()
	return result
}

func summary(ops int, begin time.Time, latencies []time.Duration) map[string]any {
	seconds := time.Since(begin).Seconds()
	slices.Sort(latencies)
	ms := func(percent int) float64 { return latencies[len(latencies)*percent/100].Seconds() * 1000 }
	return map[string]any{"ops": ops, "rate": float64(ops) / seconds, "p50_ms": ms(50), "p99_ms": ms(99)}
}

func main() {
	flag.Parse()
	run := map[string]func() map[string]any{"fill": fill, "update": update, "list": list}[flag.Arg(0)]
	if run == nil || *objects < workers {
		log.Fatalf("usage: kube_load [flags] fill|update|list, with at least %d objects", workers)
	}
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), *duration+hangTimeout)
	defer cancel()
	config := &tls.Config{RootCAs: x509.NewCertPool(),
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(*certs+"/client.crt", *certs+"/client.key"))}}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*certs + "/ca.crt")))
	for _, endpoint := range strings.Split(*endpoints, ",") {
		clients = append(clients, must(clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: config})))
	}
	fmt.Println(string(must(json.Marshal(run()))))
}
