package main

// The schedule is a sequence of episodes, and a pure function of the seed and the configuration. An episode has one to
// three overlapping faults. The cluster must recover after each episode, so lost data never accumulates on a majority.

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A claim is what a fault needs for itself on each of its targets, for the whole episode.
type claim int

const (
	claimProcess claim = 1 << iota
	claimDisk
	claimRepository
	claimClock
	claimClients // the fault pauses clients or compactions
)

// A scope is the number of members that a fault targets.
type scope int

const (
	scopeOne      scope = iota
	scopeMinority       // one member up to a minority
	scopeAny            // one member up to all
	scopeAll
)

type plannedFault struct {
	kind  *faultKind
	ranks []int // rank 0 is the leader at the start of the episode, and the others follow in name order
	delay time.Duration
	hold  time.Duration
	seed  uint64 // for the fault's own choices
}

type scheduler struct {
	rng     *rand.Rand
	members int
	kinds   []*faultKind
	deck    []*faultKind
}

func newScheduler(seed uint64, members int, kinds []*faultKind) *scheduler {
	return &scheduler{rng: rand.New(rand.NewPCG(seed, 0)), members: members, kinds: kinds}
}

// nextEpisode draws the first fault from a shuffled deck, so that every kind occurs regularly, and adds random ones.
func (s *scheduler) nextEpisode() []plannedFault {
	if len(s.deck) == 0 {
		for _, kind := range s.kinds {
			s.deck = append(s.deck, slices.Repeat([]*faultKind{kind}, 1+kind.extraEpisodes)...)
		}
		s.rng.Shuffle(len(s.deck), func(i, j int) { s.deck[i], s.deck[j] = s.deck[j], s.deck[i] })
	}
	kind := s.deck[0]
	s.deck = s.deck[1:]

	var episode []plannedFault
	claims := make([]claim, s.members)
	size := []int{1, 2, 2, 3, 3}[s.rng.IntN(5)]
	for attempt := 0; len(episode) < size && attempt < 20; attempt++ {
		conflicts := func(f plannedFault) bool {
			return f.kind == kind || f.kind.losesData && kind.losesData || f.kind.isAlone || kind.isAlone
		}
		if ranks := s.targets(kind, claims); len(ranks) > 0 && !slices.ContainsFunc(episode, conflicts) {
			for _, rank := range ranks {
				claims[rank] |= kind.claims
			}
			f := plannedFault{kind: kind, ranks: ranks, hold: s.between(300, 8000), seed: s.rng.Uint64()}
			if len(episode) > 0 {
				// Start during the previous fault, or while the cluster recovers from it.
				previous := episode[len(episode)-1]
				f.delay = previous.delay + s.between(0, previous.hold.Milliseconds()+500)
			}
			episode = append(episode, f)
		}
		kind = s.kinds[s.rng.IntN(len(s.kinds))]
	}
	return episode
}

// targets selects members on which the kind's claims are free. It prefers the leader.
func (s *scheduler) targets(kind *faultKind, claims []claim) []int {
	ranks := s.rng.Perm(s.members)
	if s.rng.IntN(3) == 0 {
		leader := slices.Index(ranks, 0)
		ranks[0], ranks[leader] = ranks[leader], ranks[0]
	}
	ranks = slices.DeleteFunc(ranks, func(rank int) bool { return claims[rank]&kind.claims != 0 })
	count := 1
	switch kind.scope {
	case scopeMinority:
		count = 1 + s.rng.IntN(s.members/2)
	case scopeAny:
		count = []int{1, 1, s.members / 2, s.members/2 + 1, s.members}[s.rng.IntN(5)]
	case scopeAll:
		if count = s.members; len(ranks) < count {
			return nil
		}
	}
	return ranks[:min(count, len(ranks))]
}

func (s *scheduler) between(minMillis, maxMillis int64) time.Duration {
	return time.Duration(minMillis+s.rng.Int64N(maxMillis-minMillis)) * time.Millisecond
}
