package main

// Restored databases are read with bbolt instead of a server. A server would expire leases as soon as it starts, and
// would share its bugs with the program that wrote the file.

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
)

const restoredRevisions = 8 // random recovery points per run, in addition to the latest

// gapRefusal matches the errors for a revision that a compaction removed before it was uploaded, that precedes the
// first base backup, or whose users changed while uploads were interrupted. The submatch is the nearest recovery point.
var gapRefusal = regexp.MustCompile(`(?:has a gap from revision .* restore|between two timelines: .* begins at|` +
	`its first recovery point is|users and roles at that point are not in the backup: .*? points? (?:is|are)) ` +
	`revision (\d+)`)

// distrustRefusal matches the error for a revision that a diverged member uploaded.
var distrustRefusal = regexp.MustCompile(`is not trusted: member [0-9a-f]+ uploaded it`)

// awaitBackup returns when the continuous backup holds all writes.
func awaitBackup(c *cluster) error {
	if !c.cfg.hasCairn() {
		return nil
	}
	return retry(hangTimeout, func() error {
		_, err := c.cairnctl(c.members[0], time.Minute, "backup", "wait")
		return err
	})
}

// restoreBackups restores the latest recovery point and random revisions. After a refusal, it also restores the
// nearest point that the error names.
func restoreBackups(c *cluster, finalRevision int64) []restore {
	latest := restoreBackup(c, c.repositoryURL(), "latest")
	latest.Target, latest.AtLeast = finalRevision, true
	restores := []restore{latest}
	rng := rand.New(rand.NewPCG(c.cfg.seed, 0))
	for range restoredRevisions {
		r := restoreBackup(c, c.repositoryURL(), fmt.Sprint(firstRevision+rng.Int64N(finalRevision-firstRevision)))
		restores = append(restores, r)
		if nearest := gapRefusal.FindStringSubmatch(r.Error); nearest != nil {
			r = restoreBackup(c, c.repositoryURL(), nearest[1])
			r.Source = "nearest recovery point"
			restores = append(restores, r)
		}
	}
	return restores
}

const sourceRandomRevision = "backup"

func restoreBackup(c *cluster, url, to string) restore {
	r := restore{Source: "latest backup"}
	if revision, err := strconv.ParseInt(to, 10, 64); err == nil {
		r.Source, r.Target = sourceRandomRevision, revision
	}
	path := filepath.Join(workDir, "restored.db")
	defer os.Remove(path)
	args := []string{"timeout", fmt.Sprint(hangTimeout.Seconds()), c.cfg.program("cairnctl"),
		"backup", "get", path, url, "--to=" + to}
	if c.cfg.isProduction {
		args = append(args, backupKeyFlags...)
	}
	_, err := command(args...)
	if err == nil {
		err = r.readDatabase(path)
	}
	if err != nil {
		r.Error = err.Error()
	}
	return r
}

// recordSnapshot saves a snapshot through the Maintenance service, which is the only backup that etcd has.
func recordSnapshot(c *cluster, revision int64) error {
	path := filepath.Join(workDir, "snapshot.db")
	err := retry(hangTimeout, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
		defer cancel()
		stream, err := c.members[0].admin.SnapshotWithVersion(ctx)
		if err != nil {
			return err
		}
		defer stream.Snapshot.Close()
		content, err := io.ReadAll(stream.Snapshot)
		return errors.Join(err, os.WriteFile(path, content, 0o600))
	})
	if err != nil {
		return fmt.Errorf("cannot save a snapshot: %w", err)
	}
	r := restore{Source: "snapshot", Target: revision, AtLeast: true}
	if err := r.readDatabase(path); err != nil {
		r.Error = err.Error()
	}
	c.history.update(func(h *history) { h.Restores = append(h.Restores, r) })
	return nil
}

// readDatabase sets Keys, Facts and Revision. In the bucket "key", a record's name is its revision in 17 bytes,
// followed by "t" for a deletion (docs/etcd/storage-formats.md).
func (r *restore) readDatabase(path string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	r.Keys = map[string]cell{}
	return db.View(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte("key"))
		if bucket == nil {
			return errors.New("the database has no keys")
		}
		if err := r.readFacts(tx); err != nil {
			return err
		}
		return bucket.ForEach(func(name, record []byte) error {
			kv := &mvccpb.KeyValue{}
			if err := proto.Unmarshal(record, kv); err != nil || len(kv.Key) == 0 {
				return err // an empty record marks the revision at which a restored cluster starts
			}
			r.Revision = int64(binary.BigEndian.Uint64(name))
			if len(name) > 17 {
				delete(r.Keys, string(kv.Key))
			} else {
				r.Keys[string(kv.Key)] = cellOf(kv)
			}
			return nil
		})
	})
}

func (r *restore) readFacts(tx *bbolt.Tx) error {
	each := func(name string, read func(key, record []byte) error) error {
		if bucket := tx.Bucket([]byte(name)); bucket != nil {
			return bucket.ForEach(read)
		}
		return nil
	}
	return errors.Join(
		each("auth", func(key, record []byte) error {
			if string(key) == "authEnabled" && string(record) == "\x01" {
				r.Facts = append(r.Facts, authEnabledFact)
			}
			return nil
		}),
		each("authUsers", func(name, record []byte) error {
			user := &authpb.User{}
			err := proto.Unmarshal(record, user)
			r.Facts = append(r.Facts, userFact(string(name)))
			for _, role := range user.Roles {
				r.Facts = append(r.Facts, userRoleFact(string(name), role))
			}
			return err
		}),
		each("authRoles", func(name, record []byte) error {
			role := &authpb.Role{}
			err := proto.Unmarshal(record, role)
			r.Facts = append(r.Facts, roleFact(string(name)))
			for _, p := range role.KeyPermission {
				r.Facts = append(r.Facts, permissionFact(string(name), p.PermType, string(p.Key), string(p.RangeEnd)))
			}
			return err
		}),
		each("lease", func(id, _ []byte) error {
			r.Facts = append(r.Facts, leaseFact(clientv3.LeaseID(binary.BigEndian.Uint64(id))))
			return nil
		}))
}
