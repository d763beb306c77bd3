/* SPDX-License-Identifier: Apache-2.0
 *
 * Intrusive, circular doubly linked list with a sentinel.
 *
 * An element embeds a struct list_node, and LIST_ENTRY converts the node back to the element. A
 * node is in at most one list. Nothing is allocated. Thread: one at a time.
 */
#ifndef BASE_LIST_H
#define BASE_LIST_H

#include <stdbool.h>
#include <stddef.h>

#include "base/assert.h"

struct list_node {
    struct list_node *prev;
    struct list_node *next;
};

struct list {
    struct list_node head;
};

/* Initializes an empty list. The list must not be moved in memory afterward. */
static inline void list_init(struct list *l)
{
    l->head.prev = l->head.next = &l->head;
}

/* Marks a node as not linked. */
static inline void list_node_init(struct list_node *n)
{
    n->prev = n->next = n;
}

/* Returns whether the list has no nodes. */
static inline bool list_is_empty(const struct list *l)
{
    return l->head.next == &l->head;
}

/* Returns whether an initialized node is in a list. */
static inline bool list_node_is_linked(const struct list_node *n)
{
    return n->next != n;
}

/* Inserts `n` before `at`. */
static inline void list_insert_before(struct list_node *at, struct list_node *n)
{
    n->prev = at->prev;
    n->next = at;
    at->prev->next = n;
    at->prev = n;
}

/* Appends `n`. */
static inline void list_push_back(struct list *l, struct list_node *n)
{
    list_insert_before(&l->head, n);
}

/* Prepends `n`. */
static inline void list_push_front(struct list *l, struct list_node *n)
{
    list_insert_before(l->head.next, n);
}

/* Unlinks `n`. Does nothing to an initialized node that is in no list. */
static inline void list_remove(struct list_node *n)
{
    n->prev->next = n->next;
    n->next->prev = n->prev;
    list_node_init(n);
}

/* Moves all nodes of `from` to the end of `to`. */
static inline void list_splice_back(struct list *to, struct list *from)
{
    if (list_is_empty(from)) {
        return;
    }
    struct list_node *first = from->head.next, *last = from->head.prev;
    first->prev = to->head.prev;
    to->head.prev->next = first;
    last->next = &to->head;
    to->head.prev = last;
    list_init(from);
}

/* Returns the first node, or NULL. */
static inline struct list_node *list_first(const struct list *l)
{
    return list_is_empty(l) ? NULL : l->head.next;
}

/* Returns the last node, or NULL. */
static inline struct list_node *list_last(const struct list *l)
{
    return list_is_empty(l) ? NULL : l->head.prev;
}

/* Iterates from front to back. The body may remove the current node `n`, but no other. */
#define LIST_FOREACH(l, n)                                                                         \
    for (struct list_node *n = (l)->head.next, *n##_next_ = n->next; n != &(l)->head;              \
         n = n##_next_, n##_next_ = n->next)

#define LIST_ENTRY(node, type, member) container_of(node, type, member)

#endif
