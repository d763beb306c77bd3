/* SPDX-License-Identifier: Apache-2.0 */
#include "base/thread_role.h"

#include <sched.h>

_Thread_local unsigned thread_role_current = THREAD_ALL;

void thread_yield(void)
{
    (void)sched_yield();
}
