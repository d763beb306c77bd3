/* SPDX-License-Identifier: Apache-2.0
 *
 * The startup decision: what a machine does next, given its disk, its settings, its peers and its
 * repository.
 *
 * A machine without data may be new, may have lost only its own disk, or may belong to a cluster
 * that is gone. A wrong guess starts a second history next to a running cluster, forgets Raft
 * votes, or starts empty although a backup exists. The inputs are few enough that a test
 * enumerates them all.
 *
 * Thread: any. No I/O.
 * See docs/reference/startup-decision.md; test/unit/startup/decide_test.c.
 */
#ifndef STARTUP_DECIDE_H
#define STARTUP_DECIDE_H

#include "startup/identity.h"
#include "startup/inspect.h"

enum startup_database {
    STARTUP_DATABASE_UNTRIED,
    STARTUP_DATABASE_MARKED,   /* its last run left a resync marker */
    STARTUP_DATABASE_UNUSABLE, /* opening it has failed */
};

/* The effect of a restore marker (backup/datadir/marker.h). */
enum startup_marker {
    STARTUP_UNMARKED, /* also if the data belongs to the marker's cluster */
    STARTUP_MARKED,
    STARTUP_MARKED_COMMITTED, /* on the coordinator, until the restored member is installed */
};

enum startup_repo {
    STARTUP_REPO_EMPTY,
    STARTUP_REPO_HAS_BACKUP,  /* has a recovery point */
    STARTUP_REPO_UNREACHABLE, /* cannot be read */
    STARTUP_REPO_UNUSABLE,    /* has objects, but no recovery point */
};

/* What the other listed machines have answered. */
enum startup_peers {
    STARTUP_PEERS_SILENT,
    STARTUP_PEERS_SOME_EMPTY, /* and the rest are silent */
    STARTUP_PEERS_ALL_EMPTY,
    STARTUP_PEERS_RUNNING, /* at least one, and all of those in one cluster */
    STARTUP_PEERS_SEVERAL_CLUSTERS,
};

/* What the running cluster knows about this machine. */
enum startup_standing {
    STARTUP_UNKNOWN,
    STARTUP_ADDED,        /* by `member add`; it has not started */
    STARTUP_FOUNDER,      /* of the cluster that its flags define, which has never served */
    STARTUP_LATE_FOUNDER, /* the same, but the cluster serves without it */
    STARTUP_LOST_DISK,
};

struct startup_facts {
    /* The settings. */
    bool is_set_to_restore;   /* by a setting that was removed, so data is expected */
    bool has_join_list;       /* --join */
    bool is_existing_cluster; /* --initial-cluster-state=existing */
    bool has_other_list;      /* --initial-cluster has a member that --join lacks */
    bool has_repository;
    bool has_standby_source;

    /* The disk. */
    enum startup_marker
        marker; /* unless UNMARKED, only peers in the marker's cluster count as running */
    bool is_marker_outdated; /* the last poll has shown a new restore, a revision or a cancel */
    enum startup_state state;
    enum startup_identity identity; /* UNKNOWN without --join */
    bool is_data_arriving;          /* with --join: it has just appeared, and may be incomplete */
    enum startup_database database;
    bool may_resync; /* allowed by the settings, and not tried yet */
    bool is_standby_open;
    bool has_asked_list;

    /* The other machines and the repository. The remaining fields are valid only if is_observed. */
    bool is_observed;
    enum startup_repo repo;
    enum startup_peers peers;
    enum startup_standing standing;
    bool has_name_in_cluster;  /* its member there is an initial one, or has started */
    bool is_bootstrap_wanted;  /* requested here, or staged by a peer for this very process */
    bool is_bootstrap_opposed; /* by the settings or the repository of any machine */
};

enum startup_action {
    STARTUP_OBSERVE,  /* read the repository and poll the peers */
    STARTUP_ASK_LIST, /* collect the replacement records, which the member then obeys */
    STARTUP_START,    /* open the existing member; never creates one */
    STARTUP_RESYNC,
    STARTUP_AWAIT_DATA,
    STARTUP_SET_ASIDE,
    STARTUP_UPDATE_MARKER,
    STARTUP_LEAVE_OLD_CLUSTER, /* set the data aside that a restore has replaced */
    STARTUP_INSTALL_RESTORE,   /* the same, and move the restored member into its place */
    STARTUP_OPEN_STANDBY,
    STARTUP_SEED,
    STARTUP_CREATE, /* etcd's first start with --initial-cluster-state=new */
    STARTUP_JOIN,   /* etcd's first start in a cluster that expects this member */
    STARTUP_REQUEST_ADMISSION,
    STARTUP_BOOTSTRAP, /* stage a new cluster of the machines of --join */
    STARTUP_AWAIT_BARRIER,
    STARTUP_WAIT,
    STARTUP_REFUSE,
};

enum startup_row {
#define ROW(id, action) STARTUP_ROW_##id,
#include "startup/rows.def"
#undef ROW
    STARTUP_ROW_COUNT
};

/* Returns the row that applies. */
enum startup_row startup_decide(const struct startup_facts *f);
/* Returns what the machine must do in this row. */
enum startup_action startup_action_of(enum startup_row row);

/* The names in an explanation. All are borrowed, and "" if they do not apply. */
struct startup_details {
    const char *name;
    const char *peer_urls; /* comma-separated */
    const char *data_dir;
    const char *stored;     /* the member on the disk, as NAME=URL */
    const char *other_list; /* --initial-cluster, if has_other_list */
    const char *restore_id; /* of the marker, in hex */
    const char *coordinator;
    const char *repo_url;
    const char *repo_detail;    /* UNREACHABLE: the error; UNUSABLE: the name of an object */
    const char *newest;         /* HAS_BACKUP: the newest recovery point */
    const char *peer_url;       /* of a running peer; without one, of an empty peer */
    const char *added_settings; /* from cluster_query_added_settings */
    const char *clusters;       /* SEVERAL_CLUSTERS: which peer belongs to which */
    const char *failure;        /* of the database */
};

/* Appends the problem and its remedy for a row that waits or refuses, and nothing for others. */
void startup_explain(enum startup_row row, const struct startup_facts *f,
                     const struct startup_details *d, struct buf *out);

#endif
