/* 9,000 calls are about the boot of Erlang. However a program spreads them, they must take longer than a
   stall of a daemon that it has started before. Only the simulated host promises these times. */
#include <arpa/inet.h>
#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { PARTS = 30, CALLS_PER_PART = 300, MAX_STALL_US = 3000 };

static void *call(void *unused) {
    for (int count = 0; count < CALLS_PER_PART; count++) getppid();
    return unused;
}

static void in_one_thread(void) { call(0); }

static void in_new_thread(void) {
    pthread_t thread;
    assert(pthread_create(&thread, 0, call, 0) == 0 && pthread_join(thread, 0) == 0);
}

static void in_new_process(void) {
    pid_t child = fork();
    if (child == 0) {
        call(0);
        _exit(0);
    }
    assert(waitpid(child, 0, 0) == child);
}

static void between_short_sleeps(void) {
    call(0);
    usleep(1);
}

static void with_mappings(void) {
    for (int count = 0; count < CALLS_PER_PART; count += 2)
        munmap(mmap(0, 4096, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), 4096);
}

static int connection;

static void between_messages(void) {
    call(0);
    assert(write(connection, "x", 1) == 1);
}

static void connect_to_self(void) {
    struct sockaddr_in address = {AF_INET, htons(7000), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    assert(bind(listener, (void *)&address, sizeof address) == 0 && listen(listener, 1) == 0);

    connection = socket(AF_INET, SOCK_STREAM, 0);
    assert(connect(connection, (void *)&address, sizeof address) == 0);
}

static long read_milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void boot(const char *name, void (*part)(void)) {
    long start = read_milliseconds();
    for (int count = 0; count < PARTS; count++) part();

    long time = read_milliseconds() - start;
    fprintf(stderr, "%s: %ld ms\n", name, time);
    assert(time >= 24 && time <= 60);
}

int main(void) {
    boot("alone", in_one_thread);
    boot("threads", in_new_thread);
    boot("processes", in_new_process);
    boot("sleeps", between_short_sleeps);
    boot("mappings", with_mappings);

    connect_to_self();
    boot("messages", between_messages);

    if (fork() == 0) {
        usleep(MAX_STALL_US);
        return mkdir("daemon-is-up", 0777);
    }
    boot("beside a daemon", in_one_thread);
    assert(access("daemon-is-up", F_OK) == 0);
}
