// SPDX-License-Identifier: Apache-2.0

// Prints test vectors for gocompat_sort. It needs Go 1.24 or later.
//
//	go run sort_vectors.go > sort_vectors.txt
//
// Each line has a name, the number of items, their keys, and their original positions after sort.Sort.
package main

import (
	"fmt"
	"math/rand"
	"sort"
	"strings"
)

// positions is a permutation that sort.Sort orders by a comparison of the original positions.
type positions struct {
	order []int
	less  func(a, b int) bool
}

func (p positions) Len() int           { return len(p.order) }
func (p positions) Less(i, j int) bool { return p.less(p.order[i], p.order[j]) }
func (p positions) Swap(i, j int)      { p.order[i], p.order[j] = p.order[j], p.order[i] }

func fill(count int, key func(i int) int) []int {
	keys := make([]int, count)
	for i := range keys {
		keys[i] = key(i)
	}
	return keys
}

func sorted(count int, less func(a, b int) bool) []int {
	p := positions{fill(count, func(i int) int { return i }), less}
	sort.Sort(p)
	return p.order
}

func emit(name string, keys []int) {
	order := sorted(len(keys), func(a, b int) bool { return keys[a] < keys[b] })
	fmt.Println(name, len(keys), strings.Trim(fmt.Sprint(append(keys, order...)), "[]"))
}

// adversary returns keys that make every pivot bad, which forces the heapsort fallback. It assigns
// a key as late as possible (McIlroy, "A Killer Adversary for Quicksort"). The keys that are still
// unassigned after `assignedMax` assignments get random large values with many duplicates.
func adversary(r *rand.Rand, count, assignedMax int) []int {
	keys := fill(count, func(int) int { return count })
	keys[1] = 0 // the input must not appear sorted
	assigned, candidate := 1, 0
	sorted(count, func(a, b int) bool {
		if keys[a] == count && keys[b] == count && assigned < assignedMax {
			if a == candidate {
				keys[a] = assigned
			} else {
				keys[b] = assigned
			}
			assigned++
		}
		if keys[a] == count {
			candidate = a
		} else if keys[b] == count {
			candidate = b
		}
		return keys[a] < keys[b]
	})
	return fill(count, func(i int) int { return keys[i] + keys[i]/count*r.Intn(8) })
}

func main() {
	r := rand.New(rand.NewSource(1))
	for _, n := range []int{0, 1, 2, 12, 13, 14, 17, 24, 32, 49, 50, 51, 64, 101, 200} {
		emit("equal", fill(n, func(int) int { return 0 }))
		emit("descending", fill(n, func(i int) int { return (n - i) * 9 / 10 }))
		emit("sawtooth", fill(n, func(i int) int { return i % 7 }))
		emit("organ-pipe", fill(n, func(i int) int { return min(i, n-i) }))
		emit("mostly-smallest", fill(n, func(int) int { return max(0, r.Intn(10)-6) }))
		emit("mostly-largest", fill(n, func(int) int { return min(3, r.Intn(10)) }))
		for _, distinct := range []int{2, 5, n/2 + 1} {
			emit("random", fill(n, func(int) int { return r.Intn(distinct) }))
		}
		for moved := 1; moved <= 6 && n > 0; moved++ {
			keys := fill(n, func(i int) int { return i / 3 })
			for i := 0; i < moved; i++ { // the first one is a grant: the last item is new
				keys[(n-1+i*r.Intn(n))%n] = r.Intn(n/3 + 1)
			}
			emit("nearly-sorted", keys)
		}
	}
	for n := 16; n < 48; n++ { // partitions at the limit of being balanced
		emit("random", fill(n, func(int) int { return r.Intn(n / 2) }))
	}
	for _, n := range []int{45, 64, 100, 127, 128, 300} {
		emit("adversary", adversary(r, n, min(n/2, 60)))
		emit("adversary", adversary(r, n, n*3/4))
	}
}
