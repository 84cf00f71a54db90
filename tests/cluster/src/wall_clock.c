/* Preloaded into a process, it advances the time of day by one second per byte of the file in WALL_CLOCK_OFFSET. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (syscall(SYS_clock_gettime, clock, time) != 0) {
        return -1;
    }
    int saved = errno;
    const char *file = clock == CLOCK_REALTIME ? getenv("WALL_CLOCK_OFFSET") : NULL;
    struct stat offset;
    if (file != NULL && stat(file, &offset) == 0) {
        time->tv_sec += offset.st_size;
    }
    errno = saved;
    return 0;
}
