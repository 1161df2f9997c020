/* An LD_PRELOAD library that injects disk and clock faults into a process.
 *
 * - After a successful fsync or fdatasync, it logs the file's length, so that the harness can simulate a power failure
 *   by truncating files. It can also stall or fail these calls.
 * - It counts writes that fail with ENOSPC. On a small disk it disables preallocation, because reserved space would
 *   delay those failures for a long time.
 * - It can offset the wall clock. Monotonic clocks are not affected.
 *
 * The harness controls the faults through a small memory-mapped file: see `control.rs`. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/types.h>
#include <time.h>
#include <unistd.h>

struct control {
    volatile int64_t stall; /* 1: syncs block until this is 0. Above 1: each sync decrements it and proceeds. */
    volatile int64_t sync_errno; /* If nonzero, syncs fail with this errno. */
    volatile int64_t clock_offset_s; /* Seconds added to the wall clock. */
    volatile int64_t fault_count; /* Calls affected by a fault. Written here and read by the harness. */
};

static struct control no_faults;
static struct control *control = &no_faults;
static int sync_log_fd = -1;
static int (*real_fsync)(int);
static int (*real_fdatasync)(int);
static ssize_t (*real_write)(int, const void *, size_t);
static ssize_t (*real_pwrite)(int, const void *, size_t, off_t);
static int (*real_fallocate)(int, int, off_t, off_t);
static int disable_fallocate;
static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_cond_timedwait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);

static void *next_symbol(const char *name) { return dlsym(RTLD_NEXT, name); }

static __attribute__((constructor)) void init_shim(void) {
    real_fsync = next_symbol("fsync");
    real_fdatasync = next_symbol("fdatasync");
    real_write = next_symbol("write");
    real_pwrite = next_symbol("pwrite");
    real_fallocate = next_symbol("fallocate");
    disable_fallocate = getenv("CHAOS_SMALL_DISK") != NULL;
    real_clock_gettime = next_symbol("clock_gettime");
    /* Some platforms have two versions of this symbol, and the old one uses a different pthread_cond_t layout. */
    real_cond_timedwait = dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2");
    if (!real_cond_timedwait) real_cond_timedwait = next_symbol("pthread_cond_timedwait");
    const char *path = getenv("CHAOS_CONTROL");
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (fd >= 0) {
        void *mapped = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        if (mapped != MAP_FAILED) control = mapped;
        close(fd);
    }
    path = getenv("CHAOS_SYNCED");
    if (path) sync_log_fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
}

static int intercept_sync(int (*real_sync)(int), int fd) {
    /* Read the length first, because data written during the sync may not be durable. */
    struct statx before;
    int has_stat = statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_SIZE | STATX_BTIME, &before) == 0;
    int64_t stall = control->stall;
    while (stall > 1 && !__atomic_compare_exchange_n(&control->stall, &stall, stall - 1, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {}
    if (stall == 1) {
        __atomic_add_fetch(&control->fault_count, 1, __ATOMIC_RELAXED);
        while (control->stall) usleep(5000);
    }
    if (control->sync_errno) {
        __atomic_add_fetch(&control->fault_count, 1, __ATOMIC_RELAXED);
        errno = (int)control->sync_errno;
        return -1;
    }
    int result = real_sync(fd);
    if (result == 0 && has_stat && sync_log_fd >= 0 && S_ISREG(before.stx_mode)) {
        char line[128];
        int length = snprintf(line, sizeof line, "%llu %lld %u %llu\n", (unsigned long long)before.stx_ino,
                              (long long)before.stx_btime.tv_sec, before.stx_btime.tv_nsec,
                              (unsigned long long)before.stx_size);
        /* A single write keeps lines from different threads from interleaving. A sync that cannot be logged must fail,
         * because a simulated power failure would discard its data. */
        if (write(sync_log_fd, line, (size_t)length) != length) {
            errno = EIO;
            return -1;
        }
    }
    return result;
}

int fsync(int fd) { return intercept_sync(real_fsync, fd); }
int fdatasync(int fd) { return intercept_sync(real_fdatasync, fd); }

static ssize_t count_enospc(ssize_t result) {
    if (result < 0 && errno == ENOSPC) __atomic_add_fetch(&control->fault_count, 1, __ATOMIC_RELAXED);
    return result;
}

ssize_t write(int fd, const void *buffer, size_t length) {
    if (!real_write) real_write = next_symbol("write");
    return count_enospc(real_write(fd, buffer, length));
}

ssize_t pwrite(int fd, const void *buffer, size_t length, off_t offset) {
    if (!real_pwrite) real_pwrite = next_symbol("pwrite");
    return count_enospc(real_pwrite(fd, buffer, length, offset));
}

int fallocate(int fd, int mode, off_t offset, off_t length) {
    if (disable_fallocate) {
        errno = EOPNOTSUPP;
        return -1;
    }
    return real_fallocate(fd, mode, offset, length);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (!real_clock_gettime) real_clock_gettime = next_symbol("clock_gettime");
    int result = real_clock_gettime(clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) && control->clock_offset_s) {
        now->tv_sec += control->clock_offset_s;
        __atomic_add_fetch(&control->fault_count, 1, __ATOMIC_RELAXED);
    }
    return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
    (void)zone;
    struct timespec now_ts;
    int result = clock_gettime(CLOCK_REALTIME, &now_ts);
    now->tv_sec = now_ts.tv_sec;
    now->tv_usec = now_ts.tv_nsec / 1000;
    return result;
}

time_t time(time_t *out) {
    struct timespec now_ts;
    clock_gettime(CLOCK_REALTIME, &now_ts);
    if (out) *out = now_ts.tv_sec;
    return now_ts.tv_sec;
}

/* The caller computed its deadline from the offset wall clock, so convert it back to real time. */
int pthread_cond_timedwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict deadline) {
    struct timespec real_deadline = *deadline;
    real_deadline.tv_sec -= control->clock_offset_s;
    return real_cond_timedwait(condition, mutex, &real_deadline);
}
