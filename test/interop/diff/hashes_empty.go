package main

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Compactions of a story about nothing: each to another kind of revision.
const nothingRounds = 16

// hashesOfNothing: hashes where no key lives.  There the rule of the kept revisions is off, and only the
// compaction's own hash leaves out what lived before: so one revision has two hashes, and each must be
// answered when the reference answers it.  Every compaction is waited for.
func (run *runner) hashesOfNothing() error {
	if err := run.restart("stop"); err != nil {
		return err
	}
	if err := run.barrier(); err != nil {
		return err
	}
	for i := 0; i < nothingRounds; i++ {
		for _, step := range []func() error{run.shortLives, run.compactSomewhere} {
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

// shortLives: a few keys come and go, one by one or all together.
func (run *runner) shortLives() error {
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
	behind := run.gen.rev - max(run.gen.compacted, 0)
	if behind == 0 {
		return nil
	}
	return run.compactAt(run.gen.rev-run.gen.rnd.Int63n(min(behind, 4)), true)
}
