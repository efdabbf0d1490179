// Replaces each fsync with a sleep. The file in HOLDFAST_FSYNC_DELAY is a symbolic link, whose target
// is the time in microseconds.
#include <stdlib.h>
#include <unistd.h>

int fsync([[maybe_unused]] int file) {
  char target[16] = {};
  if (readlink(getenv("HOLDFAST_FSYNC_DELAY"), target, sizeof target - 1) > 0) usleep(atoi(target));
  return 0;
}

int fdatasync(int file) { return fsync(file); }
