// Compares HashKV at revisions without live keys.
package main

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Number of compactions in this phase, each to a random recent revision.
const emptyStoreRounds = 16

// hashesOfEmptyStore compares hashes at revisions without live keys. The set of kept revisions is empty there, and
// only the hash computed by the compaction skips older records. One revision thus has two hashes, and Cairn must
// return the same one as the reference. Each compaction is awaited.
func (run *runner) hashesOfEmptyStore() error {
	if err := run.restart("stop"); err != nil {
		return err
	}
	if err := run.barrier(); err != nil {
		return err
	}
	for i := 0; i < emptyStoreRounds; i++ {
		for _, step := range []func() error{run.shortLivedKeys, run.compactSomewhere} {
			if err := step(); err != nil {
				return err
			}
		}
		if err := run.everyHash("where nothing lives"); err != nil {
			return err
		}
	}
	if err := run.restart("kill"); err != nil {
		return err
	}
	if err := run.barrier(); err != nil {
		return err
	}
	return run.everyHash("where nothing lives, started again")
}

// shortLivedKeys writes a few keys and deletes them, individually or all at once.
func (run *runner) shortLivedKeys() error {
	for n := 1 + run.gen.rnd.Intn(8); n > 0; n-- {
		r := encode(kv+"Put", &pb.PutRequest{Key: run.gen.key(), Value: run.gen.value()})
		if run.gen.oneIn(3) {
			r = encode(kv+"DeleteRange", &pb.DeleteRangeRequest{Key: run.gen.key()})
		}
		if run.gen.oneIn(3) {
			r = encode(kv+"DeleteRange", &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		}
		if err := run.do(r); err != nil {
			return err
		}
		run.hashes.empty[run.gen.rev] = run.isEmptyAt(run.gen.rev)
	}
	return nil
}

func (run *runner) compactSomewhere() error {
	lag := run.gen.rev - max(run.gen.compacted, 0)
	if lag == 0 {
		return nil
	}
	return run.compactAt(run.gen.rev-run.gen.rnd.Int63n(min(lag, 4)), true)
}
