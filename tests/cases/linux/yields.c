/* Correct: three threads take turns, and each waits for its turn by yielding. */
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>

enum { THREADS = 3, ROUNDS = 30 };

static atomic_long turn, yields;

static void *take_turns(void *first) {
    for (long own = (long)first; own < ROUNDS; own += THREADS) {
        for (; turn != own; yields++) sched_yield();
        turn++;
    }
    return NULL;
}

int main(void) {
    pthread_t threads[THREADS];
    for (long index = 0; index < THREADS; index++)
        pthread_create(&threads[index], NULL, take_turns, (void *)index);
    for (long index = 0; index < THREADS; index++) pthread_join(threads[index], NULL);

    printf("yields: %ld\n", (long)yields);
    return 0;
}
