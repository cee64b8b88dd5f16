/* Correct by shmget(2), shmat(2) and shmctl(2). Exits with 0 on Linux. */
#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/shm.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? 0 : (fprintf(stderr, "line %d: %s\n", __LINE__, #condition), exit(3), 0))

struct shared {
    sem_t turns[2];
    int value;
};

static struct shmid_ds describe(int id) {
    struct shmid_ds status;
    CHECK(shmctl(id, IPC_STAT, &status) == 0);
    return status;
}

int main(void) {
    key_t key = getpid();
    CHECK(shmget(key, 100, 0600) == -1 && errno == ENOENT);
    CHECK(shmget(key, 0, IPC_CREAT | 0600) == -1 && errno == EINVAL);

    int id = shmget(key, 100, IPC_CREAT | IPC_EXCL | 0600);
    CHECK(id >= 0 && shmget(key, 50, 0) == id);
    CHECK(shmget(key, 101, 0) == -1 && errno == EINVAL);
    CHECK(shmget(key, 100, IPC_CREAT | IPC_EXCL) == -1 && errno == EEXIST);

    struct shared *first = shmat(id, 0, 0), *second = shmat(id, 0, SHM_RDONLY);
    CHECK(first != second && second->value == 0);
    CHECK(describe(id).shm_nattch == 2 && describe(id).shm_segsz == 100 && describe(id).shm_cpid == getpid());
    sem_init(&first->turns[0], 1, 0);
    sem_init(&first->turns[1], 1, 0);

    if (fork() == 0) {
        first->value = 7;
        sem_post(&first->turns[0]);
        sem_wait(&first->turns[1]);
        execlp("sleep", "sleep", "0.1", NULL);
    }
    sem_wait(&first->turns[0]);
    CHECK(second->value == 7 && describe(id).shm_nattch == 4);
    sem_post(&first->turns[1]);
    CHECK(wait(0) > 0 && describe(id).shm_nattch == 2);

    // A removed segment loses its key, and ends with its last attachment.
    CHECK(shmctl(id, IPC_RMID, 0) == 0 && shmget(key, 0, 0) == -1 && errno == ENOENT);
    CHECK(shmdt(first) == 0 && shmdt(first) == -1 && errno == EINVAL);
    CHECK(second->value == 7 && describe(id).shm_nattch == 1 && shmdt(second) == 0);
    CHECK(shmat(id, 0, 0) == (void *)-1 && errno == EINVAL);
    return 0;
}
