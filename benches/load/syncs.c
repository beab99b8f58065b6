// A library that is preloaded into the server to count and delay every fsync and fdatasync call. Intercepting these
// calls makes the figures independent of how the server writes to disk, and needs no support in the server.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static _Atomic uint64_t *count;
static long delay_us;

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("SYNCS_COUNT"), *delay = getenv("SYNCS_DELAY_US");
  int file = path ? open(path, O_RDWR) : -1;
  void *page = file < 0 ? MAP_FAILED : mmap(0, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (page == MAP_FAILED) abort();
  count = page;
  delay_us = delay ? atol(delay) : 0;
}

static int synced(long call, int file) {
  struct timespec delay = {delay_us / 1000000, delay_us % 1000000 * 1000};
  atomic_fetch_add(count, 1);
  if (delay_us) nanosleep(&delay, 0);
  return syscall(call, file);
}

int fsync(int file) { return synced(SYS_fsync, file); }
int fdatasync(int file) { return synced(SYS_fdatasync, file); }
