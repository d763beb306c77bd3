package main

// Users, roles and leases have no revision, so no watcher reports them. The clients record them as facts instead; see
// the type fact. Names are unique, and a creation is never retried, so a fact becomes true at most once. A delayed
// duplicate could otherwise create it again after its removal.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const (
	longTTLSeconds  = 3600
	authEnabledFact = "authentication"
	leaseFactPrefix = "lease "
)

func leaseFact(id clientv3.LeaseID) string  { return fmt.Sprintf("%s%x", leaseFactPrefix, id) }
func userFact(user string) string           { return "user " + user }
func roleFact(role string) string           { return "role " + role }
func userRoleFact(user, role string) string { return fmt.Sprintf("role %s of user %s", role, user) }

func permissionFact(role string, kind authpb.Permission_Type, key, end string) string {
	return fmt.Sprintf("permission %v [%s, %s) of role %s", kind, key, end, role)
}

// initialFacts returns what enableAuthentication creates.
func initialFacts() map[string]*fact {
	facts := map[string]*fact{}
	for _, name := range []string{authEnabledFact, userFact("root"), userRoleFact("root", "root"),
		userFact(workloadUser), roleFact(workloadUser), userRoleFact(workloadUser, workloadUser),
		permissionFact(workloadUser, clientv3.PermReadWrite, rootPrefix, clientv3.GetPrefixRangeEnd(rootPrefix))} {
		facts[name] = &fact{Removed: span{never, never}}
	}
	return facts
}

// create sends one request that makes a fact true. The fact may expire after `lifetime`, unless that is 0.
func (w *workload) create(ctx context.Context, name string, lifetime time.Duration, call change) error {
	f := &fact{Created: span{w.history.now(), never}, Removed: span{never, never}}
	if lifetime != 0 {
		f.Removed.From = f.Created.From + lifetime
	}
	_, err := request(ctx, call)
	if err == nil {
		f.Created.To = w.history.now()
	}
	w.history.update(func(h *history) { h.Facts[name] = f })
	return err
}

type change = func(context.Context) (any, error)

// remove sends one request that deletes an object, and returns whether the cluster answered it. names[0] is the object,
// and the other facts are deleted with it.
func (w *workload) remove(ctx context.Context, call change, names ...string) bool {
	sent := w.history.now()
	_, err := request(ctx, call)
	returned := w.history.now()
	isAbsent := errors.Is(err, rpctypes.ErrLeaseNotFound) || errors.Is(err, rpctypes.ErrUserNotFound) ||
		errors.Is(err, rpctypes.ErrRoleNotFound)
	w.history.update(func(h *history) {
		// An object that was not found may still appear if the outcome of its creation is unknown.
		object := h.Facts[names[0]]
		isGone := err == nil || isAbsent && object != nil && object.Created.To != never
		for _, name := range names {
			if f := h.Facts[name]; f != nil {
				f.Removed.From = min(f.Removed.From, sent)
				if isGone {
					f.Removed.To = min(f.Removed.To, returned)
				}
			}
		}
	})
	return err == nil || isAbsent
}

// grant selects the lease's ID itself, so that the ID is also known after a timeout. It bypasses the client's Grant,
// which retries.
func (w *workload) grant(ctx context.Context, m *member, ttlSeconds int64) (clientv3.LeaseID, error) {
	id := clientv3.LeaseID(w.lastName.Add(1))
	return id, w.create(ctx, leaseFact(id), time.Duration(ttlSeconds)*time.Second, func(ctx context.Context) (any, error) {
		return pb.NewLeaseClient(m.client.ActiveConnection()).
			LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(id), TTL: ttlSeconds}, grpc.WaitForReady(true))
	})
}

func (w *workload) revoke(ctx context.Context, m *member, id clientv3.LeaseID) bool {
	return w.remove(ctx, func(ctx context.Context) (any, error) { return m.client.Revoke(ctx, id) }, leaseFact(id))
}

// A step is one change of users, roles or leases. It returns false if its outcome is unknown.
type step func(context.Context, *member) bool

// A lifecycle has the steps that create an object, and those that delete it. Only deletions may be retried.
type lifecycle struct{ creations, deletions []step }

// newAccount returns the lifecycle of a user with its own role.
func (w *workload) newAccount() lifecycle {
	number := w.lastName.Add(1)
	user, role, key := fmt.Sprint("u", number), fmt.Sprint("r", number), fmt.Sprint("/private/", number)
	permission := permissionFact(role, clientv3.PermRead, key, "")
	type call = func(context.Context, *clientv3.Client) (any, error)
	creation := func(name string, send call) step {
		return func(ctx context.Context, m *member) bool {
			return w.create(ctx, name, 0, func(ctx context.Context) (any, error) { return send(ctx, m.admin) }) == nil
		}
	}
	deletion := func(send call, names ...string) step {
		return func(ctx context.Context, m *member) bool {
			return w.remove(ctx, func(ctx context.Context) (any, error) { return send(ctx, m.admin) }, names...)
		}
	}
	return lifecycle{
		creations: []step{
			creation(roleFact(role), func(ctx context.Context, c *clientv3.Client) (any, error) {
				return c.RoleAdd(ctx, role)
			}),
			creation(permission, func(ctx context.Context, c *clientv3.Client) (any, error) {
				return c.RoleGrantPermission(ctx, role, key, "", clientv3.PermissionType(clientv3.PermRead))
			}),
			creation(userFact(user), func(ctx context.Context, c *clientv3.Client) (any, error) {
				return c.UserAdd(ctx, user, workloadPassword)
			}),
			creation(userRoleFact(user, role), func(ctx context.Context, c *clientv3.Client) (any, error) {
				return c.UserGrantRole(ctx, user, role)
			}),
		},
		// The deletion of the role also revokes it from the user.
		deletions: []step{
			deletion(func(ctx context.Context, c *clientv3.Client) (any, error) { return c.RoleDelete(ctx, role) },
				roleFact(role), permission, userRoleFact(user, role)),
			deletion(func(ctx context.Context, c *clientv3.Client) (any, error) { return c.UserDelete(ctx, user) },
				userFact(user)),
		},
	}
}

// newKeylessLease returns the lifecycle of a lease that has no keys and does not expire during the run.
func (w *workload) newKeylessLease() lifecycle {
	var id clientv3.LeaseID
	return lifecycle{
		creations: []step{func(ctx context.Context, m *member) bool {
			var err error
			id, err = w.grant(ctx, m, longTTLSeconds)
			return err == nil
		}},
		deletions: []step{func(ctx context.Context, m *member) bool { return w.revoke(ctx, m, id) }},
	}
}

// runLifecycles creates and deletes one object after another, through random members. An object lives for longer than
// the backup rule's window on average, so that a restore that lacks it is detected.
func (w *workload) runLifecycles(ctx context.Context, rng *rand.Rand, next func() lifecycle) {
	via := func() *member { return w.cluster.members[rng.IntN(len(w.cluster.members))] }
	for ctx.Err() == nil {
		l := next()
		for _, create := range l.creations {
			if !w.pace(ctx, jitter(rng, time.Second)) || !create(ctx, via()) {
				break
			}
		}
		sleep(ctx, jitter(rng, w.cluster.cfg.backupWindow()))
		for _, remove := range l.deletions {
			for w.pace(ctx, jitter(rng, time.Second)) && !remove(ctx, via()) {
			}
		}
	}
}
