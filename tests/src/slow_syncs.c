// For LD_PRELOAD: each sync takes longer while the file that SLOW_SYNCS_SWITCH names exists: by SLOW_SYNCS_MS, or 100 ms.
// No sync ends while that file is not empty.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_slowly(long call, int descriptor) {
  const char *file = getenv("SLOW_SYNCS_SWITCH");
  const char *ms = getenv("SLOW_SYNCS_MS");
  if (file && access(file, F_OK) == 0) usleep((ms ? atoi(ms) : 100) * 1000);
  struct stat found;
  while (file && stat(file, &found) == 0 && found.st_size > 0) usleep(10 * 1000);
  return syscall(call, descriptor);
}

int fsync(int descriptor) { return sync_slowly(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return sync_slowly(SYS_fdatasync, descriptor); }
