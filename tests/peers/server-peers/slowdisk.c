// A slow disk for LD_PRELOAD, with any number of reads in flight and no page cache.
//
// A read of a table (*.sst) that must not block fails with EAGAIN, and any other waits SLOWDISK_MICROS first. As with
// read-ahead, a thread that keeps reading a file in order waits only once in 512 KiB. The disk is slow while the first
// byte of the file SLOWDISK_SWITCH is not zero. Only calls through libc are seen, on 64-bit Linux.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum {
  // The kernel's default ceiling. Higher descriptors are looked up at each read.
  DESCRIPTOR_COUNT = 1 << 20,
  READ_AHEAD_BYTES = 512 << 10,
  // A reader may skip this much and still be in order.
  GAP_BYTES_MAX = 4096,
  // One read can follow another by chance, or as an index follows its filter. Two in a row do not.
  STREAK_MIN = 2,
  STREAM_COUNT = 256,
};

enum kind { UNKNOWN, TABLE, OTHER };

// Derived from /proc/self/fd, and forgotten before a descriptor is closed, because its number will be reused.
static _Atomic unsigned char kinds[DESCRIPTOR_COUNT];

// The last read of this thread in a file.
static __thread struct stream {
  int fd;
  unsigned streak;
  off_t start, end;
} streams[STREAM_COUNT];

static const volatile char *is_on;
static long delay_nanos;

__attribute__((constructor)) static void set_up(void) {
  const char *path = getenv("SLOWDISK_SWITCH"), *micros = getenv("SLOWDISK_MICROS");
  int fd = path && micros ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  void *mapped = mmap(NULL, 1, PROT_READ, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED) {
    fputs("slowdisk: set SLOWDISK_MICROS, and SLOWDISK_SWITCH to a file of one byte\n", stderr);
    _exit(2);
  }
  close(fd);
  delay_nanos = atol(micros) * 1000;
  is_on = mapped;
}

static bool ends_with(const char *text, size_t length, const char *end) {
  return length >= strlen(end) && !memcmp(text + length - strlen(end), end, strlen(end));
}

static enum kind look_up(int fd) {
  char link[32], name[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, name, sizeof name);
  if (length < 0) return UNKNOWN;
  return ends_with(name, length, ".sst") || ends_with(name, length, ".sst (deleted)") ? TABLE : OTHER;
}

static bool is_slow(int fd) {
  if (!is_on || !*is_on || fd < 0) return false;
  if (fd >= DESCRIPTOR_COUNT) return look_up(fd) == TABLE;
  if (kinds[fd] == UNKNOWN) kinds[fd] = look_up(fd);
  return kinds[fd] == TABLE;
}

static void forget(int fd) {
  if (fd < 0) return;
  if (fd < DESCRIPTOR_COUNT) kinds[fd] = UNKNOWN;
  if (streams[fd % STREAM_COUNT].fd == fd) streams[fd % STREAM_COUNT] = (struct stream){0};
}

static bool is_read_ahead(int fd, off_t start, size_t bytes) {
  struct stream *stream = &streams[fd % STREAM_COUNT], last = *stream;
  bool follows = last.fd == fd && start > last.start && start <= last.end + GAP_BYTES_MAX;
  *stream = (struct stream){fd, follows ? last.streak + 1 : 0, start, start + bytes};
  return stream->streak >= STREAK_MIN && stream->end / READ_AHEAD_BYTES == last.end / READ_AHEAD_BYTES;
}

static void wait_for_disk(int fd, off_t start, size_t bytes) {
  static __thread bool is_punctual;
  if (is_read_ahead(fd, start, bytes)) return;
  // By default the kernel may add 50 microseconds to a sleep.
  if (!is_punctual) prctl(PR_SET_TIMERSLACK, 1L);
  is_punctual = true;
  struct timespec left = {delay_nanos / 1000000000, delay_nanos % 1000000000};
  while (clock_nanosleep(CLOCK_MONOTONIC, 0, &left, &left) == EINTR) {}
}

ssize_t pread(int fd, void *into, size_t bytes, off_t start) {
  if (is_slow(fd)) wait_for_disk(fd, start, bytes);
  return syscall(SYS_pread64, fd, into, bytes, start);
}

ssize_t preadv2(int fd, const struct iovec *parts, int count, off_t start, int flags) {
  if (is_slow(fd)) {
    if (flags & RWF_NOWAIT) {
      errno = EAGAIN;
      return -1;
    }
    size_t bytes = 0;
    for (int index = 0; index < count; index++) bytes += parts[index].iov_len;
    wait_for_disk(fd, start, bytes);
  }
  return syscall(SYS_preadv2, fd, parts, count, start, 0L, flags);
}

ssize_t preadv(int fd, const struct iovec *parts, int count, off_t start) { return preadv2(fd, parts, count, start, 0); }

ssize_t pread64(int, void *, size_t, off64_t) __attribute__((alias("pread")));
ssize_t preadv64(int, const struct iovec *, int, off64_t) __attribute__((alias("preadv")));
ssize_t preadv64v2(int, const struct iovec *, int, off64_t, int) __attribute__((alias("preadv2")));

// Not through dlsym, which allocates: allocators close files while they start.
int close(int fd) {
  forget(fd);
  return syscall(SYS_close, fd);
}

int fclose(FILE *file) {
  forget(fileno(file));
  return ((int (*)(FILE *))dlsym(RTLD_NEXT, "fclose"))(file);
}

int dup3(int from, int to, int flags) {
  int result = syscall(SYS_dup3, from, to, flags);
  forget(to);
  return result;
}

int dup2(int from, int to) {
  if (from == to) return fcntl(to, F_GETFD) < 0 ? -1 : to;
  return dup3(from, to, 0);
}
