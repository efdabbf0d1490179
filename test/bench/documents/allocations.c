// A library for LD_PRELOAD. It adds up the sizes of all allocations of 1 KiB or more in the file
// $HOLDFAST_ALLOCATIONS/PID, as one 64-bit integer. It needs glibc.
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);

static uint64_t *total;

__attribute__((constructor)) static void open_total(void) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%d", getenv("HOLDFAST_ALLOCATIONS"), getpid());
  int file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0 || ftruncate(file, sizeof *total) != 0) abort();
  total = mmap(NULL, sizeof *total, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (total == MAP_FAILED) abort();
  close(file);
}

static void add(size_t size) {
  if (size >= 1024 && total != NULL) __atomic_fetch_add(total, size, __ATOMIC_RELAXED);
}

void *malloc(size_t size) {
  add(size);
  return __libc_malloc(size);
}

void *calloc(size_t count, size_t size) {
  add(count * size);
  return __libc_calloc(count, size);
}
