/* A preloaded library that adds offsets to a process's clocks. $YEAR_CLOCK names a file with the offsets, which the test
 * changes while the process runs. The monotonic clock moves too, so that every timer fires as if the time had really passed.
 * While the file $YEAR_FULL_DISK exists, every disk looks almost full. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

/* The same as in clock.py. */
#define MAX_STEPS 8192

struct offsets {
    int64_t wall_s;
    int64_t monotonic_s;
    /* Every wall clock offset so far, with the real time from which it applied. */
    int64_t step_count;
    struct {
        int64_t from_ns;
        int64_t wall_s;
    } steps[MAX_STEPS];
};

static const struct offsets no_offsets;
static const volatile struct offsets *offsets = &no_offsets;

/* Other libraries' constructors can call these functions first, so each looks up the real one on first use. */
#define REAL(name) ({ static typeof(name) *real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })

static __attribute__((constructor)) void map_offsets(void) {
    const char *path = getenv("YEAR_CLOCK");
    if (!path) return;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    void *mapped = mmap(NULL, sizeof *offsets, PROT_READ, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) abort();
    offsets = mapped;
    close(fd);
}

static int64_t offset_s(clockid_t clock) {
    switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        return offsets->wall_s;
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_BOOTTIME:
        return offsets->monotonic_s;
    default:
        return 0;
    }
}

/* The kernel compares a deadline with the real clock. */
static struct timespec real_deadline(clockid_t clock, const struct timespec *deadline) {
    int64_t seconds = deadline->tv_sec - offset_s(clock);
    return (struct timespec){seconds < 0 ? 0 : seconds, deadline->tv_nsec};
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = REAL(clock_gettime)(clock, now);
    if (result == 0) now->tv_sec += offset_s(clock);
    return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
    int result = REAL(gettimeofday)(now, zone);
    if (result == 0) now->tv_sec += offsets->wall_s;
    return result;
}

time_t time(time_t *result) {
    time_t now = REAL(time)(NULL) + offsets->wall_s;
    if (result) *result = now;
    return now;
}

int statvfs(const char *restrict path, struct statvfs *restrict status) {
    const char *marker = getenv("YEAR_FULL_DISK");
    int result = REAL(statvfs)(path, status);
    /* Otherwise the disk is empty, so that the machine's own free space causes no warning. */
    if (result == 0 && marker) {
        status->f_bavail = status->f_bfree = access(marker, F_OK) == 0 ? (20 << 20) / status->f_frsize : status->f_blocks;
    }
    return result;
}

/* The kernel dates a file by the real clock. */
int statx(int directory, const char *restrict path, int flags, unsigned mask, struct statx *restrict status) {
    int result = REAL(statx)(directory, path, flags, mask, status);
    if (result != 0 || offsets->step_count == 0) return result;
    int64_t modified_ns = status->stx_mtime.tv_sec * 1000000000 + status->stx_mtime.tv_nsec;
    int64_t step = offsets->step_count - 1;
    while (step > 0 && offsets->steps[step].from_ns > modified_ns) step--;
    status->stx_mtime.tv_sec += offsets->steps[step].wall_s;
    return result;
}

int pthread_cond_clockwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex, clockid_t clock,
                           const struct timespec *restrict deadline) {
    struct timespec real = real_deadline(clock, deadline);
    return REAL(pthread_cond_clockwait)(condition, mutex, clock, &real);
}

/* Only RocksDB calls this, and its condition variables use the wall clock. */
int pthread_cond_timedwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict deadline) {
    return pthread_cond_clockwait(condition, mutex, CLOCK_REALTIME, deadline);
}

/* Rust's standard library waits on a futex with a deadline on the monotonic clock. */
long syscall(long number, ...) {
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) arguments[index] = va_arg(list, long);
    va_end(list);
    struct timespec real;
    if (number == SYS_futex && (arguments[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && arguments[3]) {
        real = real_deadline(arguments[1] & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC, (void *)arguments[3]);
        arguments[3] = (long)&real;
    }
    return REAL(syscall)(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
}
