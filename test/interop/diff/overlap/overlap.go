// Package overlap finds transactions that Cairn rejects as having a duplicate key, but etcd may accept.
package overlap

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// PutsAndDeletes reports whether one execution of t can put a key and also delete it through a from-key range or a
// nested transaction.
func PutsAndDeletes(t *pb.TxnRequest) bool {
	for _, ops := range [][]*pb.RequestOp{t.GetSuccess(), t.GetFailure()} {
		for i, a := range ops {
			if PutsAndDeletes(a.GetRequestTxn()) {
				return true
			}
			for j, b := range ops {
				isChecked := b.GetRequestTxn() == nil && !isFromKey(b.GetRequestDeleteRange())
				if i != j && !isChecked && deletesPut(b, a) {
					return true
				}
			}
		}
	}
	return false
}

func deletesPut(deletes, puts *pb.RequestOp) bool {
	return contains(puts, func(p *pb.RequestOp) bool {
		return p.GetRequestPut() != nil && contains(deletes, func(d *pb.RequestOp) bool {
			return d.GetRequestDeleteRange() != nil && covers(d.GetRequestDeleteRange(), p.GetRequestPut().Key)
		})
	})
}

// contains reports whether op or an operation nested in it matches.
func contains(op *pb.RequestOp, matches func(*pb.RequestOp) bool) bool {
	for _, ops := range [][]*pb.RequestOp{op.GetRequestTxn().GetSuccess(), op.GetRequestTxn().GetFailure()} {
		for _, nested := range ops {
			if contains(nested, matches) {
				return true
			}
		}
	}
	return matches(op)
}

func isFromKey(d *pb.DeleteRangeRequest) bool { return bytes.Equal(d.GetRangeEnd(), []byte{0}) }

func covers(d *pb.DeleteRangeRequest, key []byte) bool {
	if len(d.RangeEnd) == 0 {
		return bytes.Equal(d.Key, key)
	}
	return bytes.Compare(d.Key, key) <= 0 && (isFromKey(d) || bytes.Compare(key, d.RangeEnd) < 0)
}
