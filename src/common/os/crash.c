/* SPDX-License-Identifier: Apache-2.0
 *
 * The handler of fatal signals. See crash.h.
 *
 * The handler allocates nothing and uses no stdio. Since glibc 2.35, the unwinder finds its tables
 * with _dl_find_object, which is async-signal-safe. Each frame is written immediately, because a
 * corrupt stack can crash the unwinder.
 */
#include "os/crash.h"

#include <link.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/uio.h>
#include <unistd.h>
#include <unwind.h>

#include "base/version.h"
#include "os/os.h"

enum { FRAMES_MAX = 64, REPORT_TIMEOUT_S = 5, LINE_PARTS_MAX = 8, THREAD_NAME_BYTES = 16 };

static struct buf build_id; /* in hexadecimal */
static bool wants_core;
static atomic_int fatal_signo; /* the first fatal signal */

/* Writes the strings up to the first NULL in one call, so that log lines cannot split them. */
static void write_line(const char *const *parts)
{
    struct iovec iov[LINE_PARTS_MAX];
    int count = 0;
    for (; count < LINE_PARTS_MAX && parts[count] != NULL; count++) {
        iov[count] = (struct iovec){(void *)(uintptr_t)parts[count], strlen(parts[count])};
    }
    (void)!writev(STDERR_FILENO, iov, count);
}

static _Unwind_Reason_Code write_frame(struct _Unwind_Context *context, void *arg)
{
    int *count = arg, is_interrupted;
    uintptr_t pc = _Unwind_GetIPInfo(context, &is_interrupted);
    if (pc == 0 || ++*count > FRAMES_MAX) {
        return _URC_END_OF_STACK;
    }
    pc -= is_interrupted ? 0 : 1; /* a return address may belong to the next source line */
    const char *file = "unknown";
    struct dl_find_object object;
    if (_dl_find_object((void *)pc, &object) == 0) {
        pc -= object.dlfo_link_map->l_addr;
        file = object.dlfo_link_map->l_name;
    }
    char hex[2 * sizeof(pc) + 1] = "";
    for (size_t i = 2 * sizeof(pc); i-- > 0; pc /= 16) {
        hex[i] = "0123456789abcdef"[pc % 16];
    }
    write_line((const char *[]){"cairn: frame 0x", hex, " in ", file[0] == 0 ? "program" : file,
                                "\n", NULL});
    return _URC_NO_REASON;
}

static void on_report_timeout(int signo)
{
    (void)signo;
    /* NOLINTNEXTLINE(bugprone-signal-handler): it calls only async-signal-safe functions. */
    os_die_by_signal(fatal_signo);
}

static void on_fatal_signal(int signo)
{
    int none = 0, frame_count = 0;
    if (!wants_core) {
        /* This overrides every core_pattern. At startup, it would make root own /proc/self. */
        (void)prctl(PR_SET_DUMPABLE, 0);
    }
    if (!atomic_compare_exchange_strong(&fatal_signo, &none, signo)) {
        (void)sleep(REPORT_TIMEOUT_S); /* let the first report finish */
        os_die_by_signal(fatal_signo);
    }
    (void)signal(SIGALRM, on_report_timeout); /* stderr may be a full pipe */
    (void)alarm(REPORT_TIMEOUT_S);
    char thread[THREAD_NAME_BYTES] = "";
    (void)prctl(PR_GET_NAME, thread);
    write_line((const char *[]){"cairn: fatal signal SIG", sigabbrev_np(signo), " in thread ",
                                thread, "; version " VERSION_CAIRN " " VERSION_ARCH ", build ID ",
                                build_id.len > 0 ? (const char *)build_id.data : "unknown",
                                ". Please report this crash with the following lines\n", NULL});
    (void)_Unwind_Backtrace(write_frame, &frame_count);
    os_die_by_signal(signo);
}

/* Reads the ELF notes of the first object, which is the program. */
static int read_build_id(struct dl_phdr_info *info, size_t size, void *out)
{
    (void)size;
    for (const Elf64_Phdr *p = info->dlpi_phdr; p < info->dlpi_phdr + info->dlpi_phnum; p++) {
        uintptr_t at = info->dlpi_addr + p->p_vaddr, end = at + p->p_memsz;
        while (p->p_type == PT_NOTE && at + sizeof(Elf64_Nhdr) <= end) {
            const Elf64_Nhdr *note = (const Elf64_Nhdr *)at;
            const uint8_t *value = (const uint8_t *)(note + 1) + (note->n_namesz + 3) / 4 * 4;
            for (size_t i = 0; note->n_type == NT_GNU_BUILD_ID && i < note->n_descsz; i++) {
                buf_printf(out, "%02x", value[i]);
            }
            at = (uintptr_t)value + (note->n_descsz + 3) / 4 * 4;
        }
    }
    (void)buf_cstr(out);
    return 1;
}

void os_crash_init(void)
{
    static const int signals[] = {SIGABRT, SIGBUS, SIGFPE,  SIGILL,  SIGQUIT,
                                  SIGSEGV, SIGSYS, SIGTRAP, SIGXCPU, SIGXFSZ};
    static char stack[OS_CRASH_STACK_BYTES];
    const char *traceback = os_getenv("GOTRACEBACK");
    struct rlimit core;
    wants_core = traceback != NULL && strcmp(traceback, "crash") == 0;
    if (!wants_core && getrlimit(RLIMIT_CORE, &core) == 0) {
        /* A seccomp filter kills without running the handler. Linux ignores a limit of 0 if
         * core_pattern is a pipe, but a limit of 1 byte disables both pipes and files. */
        core.rlim_cur = 1;
        (void)setrlimit(RLIMIT_CORE, &core);
    }
    (void)dl_iterate_phdr(read_build_id, &build_id);
    (void)sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
    for (size_t i = 0; i < ARRAY_LEN(signals); i++) {
        struct sigaction old, action = {.sa_handler = on_fatal_signal, .sa_flags = SA_ONSTACK};
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL) {
            (void)sigaction(signals[i], &action, NULL);
        }
    }
}
