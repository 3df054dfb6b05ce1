// For LD_PRELOAD: a connection to a port that DETOUR_PORTS lists (",7712,7716,") goes to the next port, where relay.py
// delays it. A node announces one address to all others, so only the caller can tell near from far.
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int fd, const struct sockaddr *address, socklen_t bytes) {
  const char *ports = getenv("DETOUR_PORTS");
  struct sockaddr_in detour;
  if (ports && bytes >= sizeof detour && address->sa_family == AF_INET) {
    char port[8];
    memcpy(&detour, address, sizeof detour);
    snprintf(port, sizeof port, ",%d,", ntohs(detour.sin_port));
    if (strstr(ports, port)) {
      detour.sin_port = htons(ntohs(detour.sin_port) + 1);
      return syscall(SYS_connect, fd, &detour, sizeof detour);
    }
  }
  return syscall(SYS_connect, fd, address, bytes);
}
