// An echo node. At its start, it does what its argument names, and exits with 3 if a check fails.
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <x86intrin.h>

#define CHECK(condition) \
    ((condition) ? 0 : (fprintf(stderr, "line %d: %s\n", __LINE__, #condition), exit(3), 0))

// Each wait of the program lasts 100 ms. A thread can also stall for 3 ms.
#define CHECK_WAIT(condition)                                   \
    do {                                                        \
        long start = read_ms();                                 \
        CHECK(condition);                                       \
        CHECK(read_ms() - start >= 100);                        \
        CHECK(read_ms() - start < 110);                         \
    } while (0)

static const struct timespec WAIT = {0, 100000000};
static int ends[2];
static volatile int flag;

static long read_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static struct timespec find_deadline(void) {
    struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    time.tv_nsec += WAIT.tv_nsec;
    return (struct timespec){time.tv_sec + time.tv_nsec / 1000000000, time.tv_nsec % 1000000000};
}

static long call_kernel(long number, long first, long second) {
    long result;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(number), "D"(first), "S"(second), "d"(0L)
                     : "rcx", "r11", "memory");
    return result;
}

static pthread_t start_thread(void *(*function)(void *)) {
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, function, NULL) == 0);
    return thread;
}

static void *join(pthread_t thread) {
    void *result;
    CHECK(pthread_join(thread, &result) == 0);
    return result;
}

static void set_flag(int signal) { flag = signal; }

static void handle(int signal, int flags) {
    struct sigaction action = {.sa_handler = set_flag, .sa_flags = flags};
    sigfillset(&action.sa_mask);
    CHECK(sigaction(signal, &action, NULL) == 0);
}

static void print_files(void) {
    char folder[256];
    struct stat input, created, working;
    CHECK(getcwd(folder, sizeof folder) && fstat(0, &input) == 0 && stat(".", &working) == 0);
    CHECK(chdir(getenv("TMPDIR")) == 0 && fstat(creat("a", 0600), &created) == 0);

    fprintf(stderr, "files: %s %s %s", folder, program_invocation_name, getenv("TMPDIR"));
    for (struct stat *one = (struct stat[]){input, created, working, {0}}; one->st_mode; one++) {
        fprintf(stderr, " %ld %ld %ld", one->st_mtime, one->st_atim.tv_nsec, one->st_ino);
    }

    DIR *listing = opendir(".");
    for (struct dirent *entry; (entry = readdir(listing));) fprintf(stderr, " %ld", entry->d_ino);
    fprintf(stderr, "\n");
}

static int read_uptime(void) {
    int seconds;
    return fscanf(fopen("/proc/uptime", "r"), "%d", &seconds) == 1 ? seconds : -1;
}

static void print_sources(void) {
    struct timespec raw_time;
    long raw_random, from_device;
    char host[16];
    call_kernel(SYS_clock_gettime, CLOCK_REALTIME, (long)&raw_time);
    call_kernel(SYS_getrandom, (long)&raw_random, sizeof raw_random);
    CHECK(fread(&from_device, sizeof from_device, 1, fopen("/dev/urandom", "r")) == 1);
    CHECK(gethostname(host, sizeof host) == 0);

    fprintf(stderr, "fixed: %ld %ld %s %ld %d %s %s %d\n", time(NULL), raw_time.tv_sec, host,
            sysconf(_SC_NPROCESSORS_ONLN), sched_getcpu(), getenv("SECRET") ?: "unset",
            getenv("WANTED") ?: "unset", read_uptime());
    fprintf(stderr, "addresses: %p %p %p\n", (void *)host, malloc(1), (void *)stdout);
    fprintf(stderr, "seeded: %lx %lx %lx %d %llu\n", raw_random, from_device,
            *(long *)getauxval(AT_RANDOM), getpid(), __rdtsc());
    print_files();
}

static void wait_in_all_ways(void) {
    struct timeval timeout = {0, 100000};
    struct epoll_event event;
    CHECK_WAIT(nanosleep(&WAIT, NULL) == 0);
    CHECK_WAIT(poll(NULL, 0, 100) == 0);
    CHECK_WAIT(ppoll(NULL, 0, &WAIT, NULL) == 0);
    CHECK_WAIT(select(0, NULL, NULL, NULL, &timeout) == 0);
    CHECK_WAIT(epoll_wait(epoll_create1(0), &event, 1, 100) == 0);

    struct timespec deadline;
    sem_t semaphore;
    sem_init(&semaphore, 0, 0);
    CHECK_WAIT((deadline = find_deadline(), sem_timedwait(&semaphore, &deadline) == -1));

    int timer = timerfd_create(CLOCK_MONOTONIC, 0);
    long count;
    struct itimerspec periodic = {WAIT, WAIT};
    CHECK_WAIT(!timerfd_settime(timer, 0, &periodic, NULL) && read(timer, &count, 8) == 8);
    CHECK(usleep(250000) == 0 && read(timer, &count, 8) == 8 && count == 2 && close(timer) == 0);

    handle(SIGALRM, 0);
    CHECK_WAIT(ualarm(100000, 0) == 0 && pause() == -1 && flag == SIGALRM);
}

static void *read_byte(void *unused) {
    char byte;
    return read(ends[0], &byte, 1) == 1 ? unused : (void *)(long)errno;
}

static void send_signals(void) {
    CHECK(pipe(ends) == 0);

    for (int restarts = 0; restarts < 2; restarts++) {
        flag = 0;
        handle(SIGUSR1, restarts ? SA_RESTART : 0);
        pthread_t reader = start_thread(read_byte);
        CHECK(usleep(10000) == 0 && pthread_kill(reader, SIGUSR1) == 0);
        CHECK(usleep(10000) == 0 && flag == SIGUSR1);
        CHECK(!restarts || write(ends[1], "x", 1) == 1);
        CHECK(join(reader) == (restarts ? NULL : (void *)EINTR));
    }

    pthread_t cancelled = start_thread(read_byte);
    CHECK(usleep(10000) == 0 && pthread_cancel(cancelled) == 0);
    CHECK(join(cancelled) == PTHREAD_CANCELED);

    int taken;
    sigset_t all;
    sigfillset(&all);
    CHECK(sigprocmask(SIG_BLOCK, &all, NULL) == 0 && kill(getpid(), SIGTERM) == 0);
    CHECK(sigwait(&all, &taken) == 0 && taken == SIGTERM);
    CHECK(kill(1, 0) == -1 && errno == ESRCH);
}

static void *write_much(void *unused) {
    static char bytes[1 << 20];
    CHECK(write(ends[1], bytes, sizeof bytes) == sizeof bytes && close(ends[1]) == 0);
    return unused;
}

static void fill_pipes(void) {
    for (int is_socket = 0; is_socket < 2; is_socket++) {
        CHECK((is_socket ? socketpair(AF_UNIX, SOCK_STREAM, 0, ends) : pipe(ends)) == 0);
        pthread_t writer = start_thread(write_much);

        char bytes[5000];
        long size, total = 0;
        while ((size = read(ends[0], bytes, sizeof bytes)) > 0) total += size;
        CHECK(total == 1 << 20 && join(writer) == NULL);
    }

    // The descriptors of the library must survive this.
    for (int descriptor = 3; descriptor < 1024; descriptor++) close(descriptor);
}

static void start_children(void) {
    char line[16];
    FILE *child = popen("echo one | cat", "r");
    CHECK(fgets(line, sizeof line, child) && strcmp(line, "one\n") == 0 && pclose(child) == 0);
    CHECK(WEXITSTATUS(system("exit 7")) == 7);

    // The child waits for its parent, and the parent for the end of the child.
    int status;
    handle(SIGCHLD, 0);
    CHECK(pipe(ends) == 0);
    pid_t helper = fork();
    if (helper == 0 && read_byte(NULL) == NULL) __builtin_trap();

    CHECK(usleep(10000) == 0 && waitpid(helper, &status, WNOHANG) == 0 && write(ends[1], "x", 1) == 1);
    CHECK(waitpid(helper, &status, 0) == helper && WTERMSIG(status) == SIGILL && flag == SIGCHLD);

    sem_t *shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(sem_init(shared, 1, 0) == 0);
    if ((helper = fork()) == 0) sem_post(shared), pause();

    CHECK(sem_wait(shared) == 0);
    CHECK(kill(helper, SIGKILL) == 0 && wait(&status) == helper && WTERMSIG(status) == SIGKILL);

    signal(SIGCHLD, SIG_IGN);
    if (fork() == 0) _exit(0);
    CHECK(wait(NULL) == -1 && errno == ECHILD);
}

static void *set_flag_later(void *unused) {
    nanosleep(&WAIT, NULL);
    flag = 1;
    return unused;
}

static void poll_in_loops(void) {
    start_thread(set_flag_later);
    while (!flag) sched_yield();
    for (long end = read_ms() + 100; read_ms() < end;) continue;

    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    flag = 0;
    start_thread(set_flag_later);
    while (!flag) CHECK(pthread_mutex_lock(&mutex) == 0 && pthread_mutex_unlock(&mutex) == 0);
}

static void look_up_own_name(void) {
    char host[16];
    struct addrinfo *addresses;
    CHECK(gethostname(host, sizeof host) == 0 && getaddrinfo(host, NULL, NULL, &addresses) == 0);
}

static void raise_flag(int signal) { flag = signal; }

// Each loop is ended by something else. The last one passes through a hook of the library.
static void spin_without_calls(void) {
    sigset_t trap;
    sigemptyset(&trap);
    sigaddset(&trap, SIGTRAP);
    signal(SIGTRAP, raise_flag);
    sigprocmask(SIG_BLOCK, &trap, NULL);

    signal(SIGALRM, raise_flag);
    ualarm(5000, 0);
    while (!flag) continue;

    volatile int *shared = mmap(NULL, 4, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (fork() == 0) {
        while (!*shared) continue;
        _exit(0);
    }
    usleep(3000);
    *shared = 1;
    CHECK(wait(NULL) > 0);

    // The place of the stop shows in `phase`.
    static volatile int phase;
    flag = 0;
    start_thread(set_flag_later);
    while (!flag) phase = (phase + 1) % 7;

    flag = 0;
    start_thread(set_flag_later);
    while (!flag) free(malloc(8));

    fprintf(stderr, "stopped in phase %d\n", phase);
    CHECK(sigprocmask(SIG_BLOCK, NULL, &trap) == 0 && sigismember(&trap, SIGTRAP));
    CHECK(signal(SIGTRAP, SIG_DFL) == raise_flag);
}

// The registers repeat, but the number of rounds would depend on the real time.
static void spin_and_count(void) {
    static long rounds;
    start_thread(set_flag_later);
    while (!flag) __asm__ volatile("notq %0; negq %0; xor %%eax, %%eax" : "+m"(rounds) : : "rax", "cc");
}

static void loop_forever(void) {
    while (!flag) continue;
}

static void bind_port(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    CHECK(bind(socket(AF_INET, SOCK_STREAM, 0), (void *)&address, sizeof address) == -1);

    address.sin_port = htons(7000);
    CHECK(bind(socket(AF_INET, SOCK_STREAM, 0), (void *)&address, sizeof address) == 0);
}

// Both waits take 2 s without a step of the clock.
static void wait_on_both_clocks(void) {
    long start = read_ms();
    struct timespec deadline;
    clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += 2;

    if (fork() == 0) {
        clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &deadline, NULL);
        exit((read_ms() - start) / 100);
    }

    int status;
    for (struct timespec left = {2, 0}; nanosleep(&left, &left) != 0;) continue;
    long slept = read_ms() - start;
    CHECK(wait(&status) > 0);
    fprintf(stderr, "monotonic %ld, wall %d\n", slept / 100 * 100, WEXITSTATUS(status) * 100);
}

static void fail_after_harmless_denial(void) {
    char line[1024];
    CHECK(socket(AF_NETLINK, SOCK_RAW, 0) == -1 && fgets(line, sizeof line, stdin));
    exit(4);
}

static void need_io_uring(void) { CHECK(call_kernel(425, 1, 0) != -ENOSYS); }

static void use_message_queue(void) { call_kernel(SYS_msgget, 0, 0); }

static void crash(void) {
    fprintf(stderr, "last words");
    *(volatile int *)(long)ends[0] = 1;
}

static void omit_flush(void) { setvbuf(stdout, NULL, _IOFBF, 0); }

static int flushes_only_init;

static void flush_only_init(void) {
    omit_flush();
    flushes_only_init = 1;
}

static void kill_self(void) { raise(SIGKILL); }

static void hang(void) {
    FILE *witness = fopen("pipe", "w");
    fprintf(witness, "ready\n");
    fflush(witness);
    loop_forever();
}

static const struct {
    const char *name;
    void (*run)(void);
} BEHAVIOURS[] = {
    {"sources", print_sources},  {"waits", wait_in_all_ways}, {"signals", send_signals},
    {"pipes", fill_pipes},       {"children", start_children}, {"polls", poll_in_loops},
    {"spins", spin_without_calls}, {"binds", bind_port},       {"steps", wait_on_both_clocks},
    {"io-uring", need_io_uring}, {"queues", use_message_queue}, {"crashes", crash},
    {"no-flush", omit_flush},    {"hangs", hang},           {"names", look_up_own_name},
    {"fails-later", fail_after_harmless_denial}, {"one-flush", flush_only_init},
    {"kills", kill_self},        {"counts", spin_and_count}, {"loops", loop_forever},
};

// atropos prints the fields of a body in the order of the alphabet.
static void answer(const char *line) {
    char client[16], node[16], echo[64];
    int id;
    CHECK(sscanf(strstr(line, "\"src\""), "\"src\":\"%15[^\"]\",\"dest\":\"%15[^\"]", client, node) == 2);
    CHECK(sscanf(strstr(line, "\"msg_id\""), "\"msg_id\":%d", &id) == 1);

    printf("{\"src\":\"%s\",\"dest\":\"%s\",\"body\":{\"in_reply_to\":%d,", node, client, id);
    if (sscanf(strstr(line, "\"body\""), "\"body\":{\"echo\":\"%63[^\"]", echo) == 1) {
        printf("\"type\":\"echo_ok\",\"echo\":\"%s\"}}\n", echo);
    } else {
        printf("\"type\":\"init_ok\"}}\n");
        if (flushes_only_init) fflush(stdout);
    }
}

int main(int count, char **arguments) {
    setvbuf(stdout, NULL, _IOLBF, 0);

    for (size_t i = 0; count > 1 && i < sizeof BEHAVIOURS / sizeof *BEHAVIOURS; i++) {
        if (strcmp(arguments[1], BEHAVIOURS[i].name) == 0) BEHAVIOURS[i].run();
    }

    char line[1024];
    while (fgets(line, sizeof line, stdin)) answer(line);
}
