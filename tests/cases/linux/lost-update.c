/* Two threads count, with only the call of the first argument between the read and the write. That is
   broken. With a second argument they hold a lock that only spins, as some allocators do, and are correct. */
#define _GNU_SOURCE
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

enum { ROUNDS = 60, PAGE = 4096 };

static const char *name;
static int has_lock;
static atomic_flag lock = ATOMIC_FLAG_INIT;
static pthread_barrier_t start;
static volatile int counter;

static void *map(void) { return mmap(0, PAGE, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0); }

static void call(void *page) {
    if (!strcmp(name, "mmap")) map();
    if (!strcmp(name, "munmap")) munmap(page, PAGE);
    if (!strcmp(name, "mremap")) mremap(page, PAGE, 2 * PAGE, MREMAP_MAYMOVE);
    if (!strcmp(name, "mprotect")) mprotect(page, PAGE, PROT_NONE);
    if (!strcmp(name, "madvise")) madvise(page, PAGE, MADV_DONTNEED);
    if (!strcmp(name, "malloc")) free(malloc(1));
}

static void *count(void *unused) {
    /* The first allocation of a thread makes system calls. */
    free(malloc(1));
    pthread_barrier_wait(&start);

    for (int round = 0; round < ROUNDS; round++) {
        void *page = map();
        while (has_lock && atomic_flag_test_and_set(&lock)) {}

        int seen = counter;
        call(page);
        counter = seen + 1;

        atomic_flag_clear(&lock);
    }
    return unused;
}

int main(int argument_count, char **arguments) {
    name = arguments[1];
    has_lock = argument_count > 2;

    pthread_t other;
    pthread_barrier_init(&start, 0, 2);
    pthread_create(&other, 0, count, 0);
    count(0);
    pthread_join(other, 0);

    return counter != 2 * ROUNDS && fputs("an update is lost\n", stderr) >= 0;
}
