// Uses its host as its first argument says. Prints "passed", or exits with 3 if a check fails.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define CHECK(condition) \
    ((condition) ? 0 : (fprintf(stderr, "line %d: %s\n", __LINE__, #condition), exit(3), 0))
#define FAILS(call, error) CHECK((call) == -1 && errno == error)

static const char *argument;
static char bytes[4 << 20];

static long read_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int connect_to(int socket, const char *host, const char *port) {
    struct addrinfo *found;
    CHECK(getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found) == 0);
    return connect(socket, found->ai_addr, found->ai_addrlen);
}

static int open_socket(void) { return socket(AF_INET, SOCK_STREAM, 0); }

static int listen_on(int port) {
    int listener = open_socket();
    struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(port)};
    CHECK(bind(listener, (void *)&any, sizeof any) == 0 && listen(listener, 5) == 0);
    return listener;
}

// Each connection gets a child, which becomes another program after one second.
static void echo(void) {
    for (int listener = listen_on(7);;) {
        int connection = accept(listener, NULL, NULL);
        if (fork() == 0) {
            CHECK(sleep(1) == 0 && dup2(connection, 0) == 0 && dup2(connection, 1) == 1);
            execlp("wc", "wc", "-c", NULL);
        }
        close(connection);
    }
}

// A message takes 10 ms.
static void use_tcp(void) {
    usleep(200000);
    long start = read_ms();
    FAILS(connect_to(open_socket(), "n0", "8"), ECONNREFUSED);

    int own = open_socket();
    CHECK(connect_to(own, "n0", "7") == 0 && (read_ms() - start) / 2 == 20);

    struct timeval timeout = {0, 100000};
    CHECK(setsockopt(own, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0);
    FAILS(read(own, bytes, 1), EAGAIN);
    CHECK((read_ms() - start) / 2 == 70);

    long first = send(own, bytes, sizeof bytes, MSG_DONTWAIT);
    CHECK(first > 0 && first < (long)sizeof bytes);
    CHECK(write(own, bytes, sizeof bytes - first) == (long)sizeof bytes - first && read_ms() - start > 1000);

    int set = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    CHECK(epoll_ctl(set, EPOLL_CTL_ADD, own, &event) == 0 && shutdown(own, SHUT_WR) == 0);
    CHECK(epoll_wait(set, &event, 1, -1) == 1 && usleep(100000) == 0);
    epoll_wait(set, &event, 1, 0);
    CHECK(epoll_wait(set, &event, 1, 100) == 0);
    CHECK(recv(own, bytes, 99, MSG_WAITALL) == 8 && memcmp(bytes, "4194304\n", 8) == 0);

    start = read_ms();
    FAILS(connect_to(open_socket(), "127.1.0.99", "7"), ETIMEDOUT);
    CHECK((read_ms() - start) / 1000 == 127);
}

static long call_kernel(const void *instruction, long number, long first, long second, long third) {
    long result;
    __asm__ volatile("sub $128, %%rsp; call *%5; add $128, %%rsp"
                     : "=a"(result)
                     : "a"(number), "D"(first), "S"(second), "d"(third), "b"(instruction)
                     : "rcx", "r11", "memory");
    return result;
}

// Returns the instructions `syscall; ret` in the code of a mapped file.
static const void *find_system_call(const char *file) {
    char line[512], *start, *end;
    for (FILE *maps = fopen("/proc/self/maps", "r"); fgets(line, sizeof line, maps);) {
        if (strstr(line, file) && strstr(line, "r-xp") && sscanf(line, "%p-%p", &start, &end) == 2) {
            return memmem(start, end - start, "\x0f\x05\xc3", 3);
        }
    }
    exit(3);
}

// The argument is the real port of the test.
static void reach_real_listener(void) {
    FAILS(connect_to(open_socket(), "127.0.0.1", argument), ECONNREFUSED);

    const void *trapped = find_system_call("libc");
    struct sockaddr_in real = {AF_INET, htons(atoi(argument)), {htonl(INADDR_LOOPBACK)}, {0}};
    long own = call_kernel(trapped, SYS_socket, AF_INET, SOCK_STREAM, 0);
    CHECK(call_kernel(trapped, SYS_connect, own, (long)&real, sizeof real) == -ECONNREFUSED);

    // The kernel does not trap the library's own calls.
    const void *untrapped = find_system_call("atropos-native");
    CHECK(call_kernel(untrapped, SYS_socket, AF_INET, SOCK_STREAM, 0) == -EACCES);
    CHECK(call_kernel(untrapped, SYS_socket, AF_INET6, SOCK_DGRAM, 0) == -EACCES);
}

// The argument is a real folder of the test, with the file `kept`.
static void change_real_files(void) {
    CHECK(symlink(argument, "link") == 0 && chdir("link") == 0 && open("kept", O_RDONLY) >= 0);

    FAILS(open("kept", O_WRONLY), EROFS);
    FAILS(open("kept", O_RDONLY | O_TRUNC), EROFS);
    FAILS(open("new", O_WRONLY | O_CREAT, 0600), EROFS);
    FAILS(truncate("kept", 0), EROFS);
    FAILS(unlink("kept"), EROFS);
    FAILS(mkdir("new", 0700), EROFS);
    FAILS(chmod("kept", 0), EROFS);
    FAILS(fchmod(open("kept", O_RDONLY), 0), EROFS);
    FAILS(rename("kept", "/atropos/data/moved"), EROFS);
    FAILS(link("kept", "/atropos/data/linked"), EROFS);

    CHECK(symlink("link/new", "/atropos/data/dangling") == 0);
    FAILS(open("/atropos/data/dangling", O_WRONLY | O_CREAT, 0600), EROFS);
}

static const struct sockaddr_un LOCAL = {AF_UNIX, "/atropos/tmp/socket"};

static void serve_locally(void) {
    int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    CHECK(bind(listener, (void *)&LOCAL, sizeof LOCAL) == 0 && listen(listener, 1) == 0);

    int connection = accept(listener, NULL, NULL);
    CHECK(read(connection, bytes, 1) == 1 && write(connection, "b", 1) == 1);
}

static void call_locally(void) {
    int own = socket(AF_UNIX, SOCK_STREAM, 0);
    CHECK(usleep(1000) == 0 && connect(own, (void *)&LOCAL, sizeof LOCAL) == 0);
    CHECK(usleep(1000) == 0 && write(own, "a", 1) == 1 && read(own, bytes, 1) == 1 && bytes[0] == 'b');
}

static void write_after_mapping(void) {
    char text[64] = "";
    int file = open("mapped", O_RDWR | O_CREAT, 0600);
    if (read(file, text, sizeof text - 1) > 0) {
        printf("finds `%s`\n", text);
        return;
    }

    // A server maps its log if that seems to lie in memory.
    struct stat own, other;
    CHECK(fstat(file, &own) == 0 && stat("/dev", &other) == 0 && own.st_dev != other.st_dev);

    CHECK(ftruncate(file, 4096) == 0);
    char *page = mmap(NULL, 4096, PROT_READ, MAP_SHARED, file, 0);
    CHECK(mprotect(page, 4096, PROT_READ | PROT_WRITE) == 0);
    strcpy(page, "mapped");
    CHECK(msync(page, 4096, MS_SYNC) == 0 && munmap(page, 4096) == 0);

    CHECK(pwrite(file, " and written", 12, 6) == 12);
    pause();
}

// The second start checks what the first has left.
static void rename_through_link(void) {
    char target[8];
    if (mkdir("folder", 0700) != 0) {
        CHECK(readlink("folder/moved", target, sizeof target) == 6);
        CHECK(access("file/x", F_OK) == 0 && access("other/x", F_OK) != 0);
        puts("kept");
        return;
    }

    CHECK(symlink("folder", "link") == 0 && rename("link", "link/moved") == 0);

    CHECK(creat("file", 0600) > 0 && mkdir("other", 0700) == 0 && creat("other/x", 0600) > 0);
    CHECK(renameat2(AT_FDCWD, "file", AT_FDCWD, "other", RENAME_EXCHANGE) == 0);
    sync();
}

// A pipe and a socket without a connection are always ready.
static void share_short_buffer(void) {
    int set = epoll_create1(0), ends[2];
    CHECK(pipe(ends) == 0);

    int members[] = {ends[1], open_socket()};
    for (int i = 0; i < 2; i++) {
        CHECK(epoll_ctl(set, EPOLL_CTL_ADD, members[i], &(struct epoll_event){EPOLLOUT, {.fd = i}}) == 0);
    }

    struct epoll_event events[3];
    for (int i = 0; i < 5; i++) CHECK(epoll_wait(set, events, 1, -1) == 1 && events[0].data.fd == i % 2);
    CHECK(epoll_wait(set, events, 3, -1) == 2 && events[0].data.fd == 1 && events[1].data.fd == 0);
}

static void make_bad_calls(void) {
    int own = open_socket(), ends[2];
    CHECK(pipe(ends) == 0);

    struct epoll_event event;
    volatile int no_room = 0;
    FAILS(epoll_wait(epoll_create1(0), &event, no_room, -1), EINVAL);
    FAILS(epoll_wait(ends[0], &event, 1, -1), EINVAL);
    FAILS(fsync(open(".", O_PATH)), EBADF);

    struct timeval timeout = {0, 1000000};
    FAILS(setsockopt(own, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout), EDOM);
    FAILS(setsockopt(own, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){-1}, sizeof(int)), EINVAL);

    const int maxima[][2] = {{TCP_KEEPIDLE, 32767}, {TCP_KEEPINTVL, 32767}, {TCP_KEEPCNT, 127}, {TCP_SYNCNT, 127}};
    for (int i = 0; i < 4; i++) {
        int name = maxima[i][0], most = maxima[i][1];
        CHECK(setsockopt(own, IPPROTO_TCP, name, &most, sizeof(int)) == 0);
        FAILS(setsockopt(own, IPPROTO_TCP, name, &(int){most + 1}, sizeof(int)), EINVAL);
    }
}

static void watch_folders(void) {
    struct stat own[2], other[2];
    CHECK(stat(".", &own[0]) == 0 && stat("/usr", &other[0]) == 0);
    CHECK(sleep(2) == 0 && creat("new", 0600) > 0);
    CHECK(stat(".", &own[1]) == 0 && stat("/usr", &other[1]) == 0);

    CHECK(own[1].st_mtime == own[0].st_mtime + 2);
    CHECK(other[1].st_mtime == own[0].st_mtime && other[1].st_ino == other[0].st_ino);
}

// Returns 0 for all files but the library of atropos, which is loaded through `/proc`.
static int find_library_size(struct dl_phdr_info *file, size_t size, void *unused) {
    (void)size, (void)unused;

    int end = 0;
    for (int i = 0; i < file->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &file->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD) end = segment->p_vaddr + segment->p_memsz;
    }
    return strncmp(file->dlpi_name, "/proc/", 6) == 0 ? end : 0;
}

static void measure_library(void) { printf("%d bytes\n", dl_iterate_phdr(find_library_size, NULL)); }

static void wait_for_shutdown(void) {
    int taken;
    sigset_t all;
    CHECK(sigfillset(&all) == 0 && sigprocmask(SIG_BLOCK, &all, NULL) == 0);
    CHECK(sigwait(&all, &taken) == 0 && taken == SIGTERM && usleep(50000) == 0);
}

static const struct {
    const char *name;
    void (*run)(void);
} BEHAVIOURS[] = {
    {"echo", echo},          {"tcp", use_tcp},         {"network", reach_real_listener},
    {"files", change_real_files}, {"serve", serve_locally}, {"call", call_locally},
    {"stop", wait_for_shutdown},
    {"unmap", write_after_mapping}, {"rename", rename_through_link},
    {"folders", watch_folders}, {"library", measure_library},
    {"epoll", share_short_buffer}, {"errors", make_bad_calls},
};

int main(int count, char **arguments) {
    argument = arguments[count - 1];

    for (size_t i = 0; count > 1 && i < sizeof BEHAVIOURS / sizeof *BEHAVIOURS; i++) {
        if (strcmp(arguments[1], BEHAVIOURS[i].name) == 0) BEHAVIOURS[i].run();
    }
    puts("passed");
}
