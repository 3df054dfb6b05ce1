// A library for LD_PRELOAD. The sync of a folder fails once it has a file with the name in FAILS_WITH_FILE.
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int descriptor) {
  if (faccessat(descriptor, getenv("FAILS_WITH_FILE"), F_OK, 0) != 0) return syscall(SYS_fsync, descriptor);
  errno = EIO;
  return -1;
}
