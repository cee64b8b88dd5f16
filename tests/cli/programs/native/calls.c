// Makes random calls, and prints each with its result. Usage: calls sockets|files SEEDS
//
// A test compares the output on a simulated host with the output on the real kernel. Sockets connect
// only to ports that this process holds, and files stay in the working folder.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define SLOTS 6
#define CALLS_PER_SEED 100
#define COUNT(array) (sizeof array / sizeof *array)
#define SHOW(call) show(#call, call)

static unsigned long state;
static int slots[SLOTS];
static char bytes[10000];

static unsigned draw(unsigned limit) {
    state = state * 6364136223846793005 + 1442695040888963407;
    return (state >> 33) % limit;
}

static long show(const char *call, long result) {
    int error = errno;
    printf(" %.*s=%ld", (int)strcspn(call, "("), call, result < 0 ? -error : result);
    return result;
}

static void show_bytes(long size) {
    unsigned hash = 0;
    for (long i = 0; i < size; i++) hash = hash * 31 + bytes[i];
    printf(" #%x", hash);
}

static size_t draw_bytes(unsigned limit) {
    size_t size = draw(limit);
    for (size_t i = 0; i < size; i++) bytes[i] = 1 + draw(250);
    return size;
}

// The numbers of descriptors are not compared, because the real process can inherit others.
static void keep(int slot, const char *call, int descriptor) {
    if (show(call, descriptor < 0 ? -1 : 0) < 0) return;
    close(slots[slot]);
    slots[slot] = descriptor;
}

static int read_option(int socket, int name) {
    int value = -1;
    getsockopt(socket, SOL_SOCKET, name, &value, &(socklen_t){sizeof value});
    return value;
}

static struct sockaddr_in find_address(int socket) {
    struct sockaddr_in address = {0};
    getsockname(socket, (void *)&address, &(socklen_t){sizeof address});
    return (struct sockaddr_in){AF_INET, address.sin_port, {htonl(INADDR_LOOPBACK)}, {0}};
}

static int open_socket(void) {
    int opened = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    setsockopt(opened, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return opened;
}

// The slot 0 holds its port for the whole seed, and listens or not.
static void call_listener(int slot) {
    int own = slots[0];

    switch (draw(8)) {
    case 0: SHOW(recv(own, bytes, 1, 0)), SHOW(send(own, bytes, 1, 0)); break;
    case 1: if (draw(3) == 0 && read_option(own, SO_ACCEPTCONN)) SHOW(shutdown(own, draw(3))); break;
    case 2: case 3: SHOW(listen(own, 64)); break;
    default: keep(slot, "accept", accept4(own, NULL, NULL, SOCK_NONBLOCK));
    }
}

static void call_socket(int slot, int set) {
    int own = slots[slot];
    struct sockaddr_in listener = find_address(slots[0]), peer;
    struct epoll_event event = {EPOLLIN | EPOLLRDHUP, {.fd = slot}};
    int count;

    switch (draw(20)) {
    case 0: case 1:
        keep(slot, "socket", open_socket());
        SHOW(connect(slots[slot], (void *)&listener, sizeof listener));
        break;
    case 2: keep(slot, "socket", open_socket()); break;
    case 3: SHOW(connect(own, (void *)&listener, sizeof listener)); break;
    case 4: case 5: case 6: SHOW(send(own, bytes, 1 + draw_bytes(900), 0)); break;
    case 7: case 8: show_bytes(SHOW(recv(own, bytes, 1 + draw(1200), 0))); break;
    case 9: show_bytes(SHOW(recv(own, bytes, 1 + draw(1200), MSG_PEEK))); break;
    case 10: show_bytes(SHOW(readv(own, (struct iovec[]){{bytes, 5}, {bytes + 5, 90}}, 2))); break;
    case 11:
        if (SHOW(getpeername(own, (void *)&peer, &(socklen_t){sizeof peer})) == 0) SHOW(shutdown(own, draw(3)));
        break;
    case 12: printf(" error=%d", read_option(own, SO_ERROR)); break;
    case 13: if (SHOW(ioctl(own, FIONREAD, &count)) == 0) printf(" %d", count); break;
    case 14: SHOW(setsockopt(own, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger))); break;
    case 15: keep(1 + draw(SLOTS - 1), "dup", dup(own)); break;
    case 16:
        if (find_address(own).sin_port == 0) SHOW(bind(own, (void *)&listener, sizeof listener));
        break;
    default:
        event.events |= (unsigned[]){0, EPOLLOUT, EPOLLONESHOT}[draw(3)];
        SHOW(epoll_ctl(set, 1 + draw(3), own, &event));
    }
}

static void show_readiness(int set) {
    struct pollfd polled[SLOTS];
    for (int i = 0; i < SLOTS; i++) polled[i] = (struct pollfd){slots[i], POLLIN | POLLOUT | POLLRDHUP, 0};
    poll(polled, SLOTS, 0);

    struct epoll_event events[64];
    unsigned reported[SLOTS] = {0};
    for (int i = epoll_wait(set, events, COUNT(events), 0); i-- > 0;) reported[events[i].data.fd] |= events[i].events;
    for (int i = 0; i < SLOTS; i++) printf(" %x/%x", polled[i].revents, reported[i]);
}

static void call_sockets(void) {
    int set = epoll_create1(0);
    for (int i = 0; i < SLOTS; i++) slots[i] = open_socket();

    // Only a socket that has named its port keeps it after `shutdown`.
    struct sockaddr_in address = find_address(slots[1]);
    if (bind(slots[1], (void *)&address, sizeof address) != 0) exit(1);
    address = find_address(slots[1]);
    keep(1, "socket", open_socket());
    SHOW(bind(slots[0], (void *)&address, sizeof address)), SHOW(listen(slots[0], 64));

    for (int i = 0; i < CALLS_PER_SEED; i++) {
        int slot = 1 + draw(SLOTS - 1);
        printf("\nsocket %d:", slot);
        draw(4) == 0 ? call_listener(slot) : call_socket(slot, set);

        // Segments to the own host take some microseconds.
        usleep(200);
        show_readiness(set);
    }
    close(set);
}

static void show_tree(const char *folder) {
    struct dirent **entries;
    int count = scandir(folder, &entries, NULL, alphasort);

    for (int i = 0; i < count; i++) {
        char path[4096];
        struct stat status;
        snprintf(path, sizeof path, "%s/%s", folder, entries[i]->d_name);
        if (entries[i]->d_name[0] == '.' || lstat(path, &status) != 0) continue;

        printf("tree %s %o", path, status.st_mode);
        if (S_ISLNK(status.st_mode)) show_bytes(readlink(path, bytes, sizeof bytes));
        if (S_ISREG(status.st_mode)) {
            int file = open(path, O_RDONLY);
            printf(" %ld bytes %ld links", status.st_size, status.st_nlink);
            for (long size; (size = read(file, bytes, sizeof bytes)) > 0;) show_bytes(size);
            close(file);
        }

        printf("\n");
        if (S_ISDIR(status.st_mode)) show_tree(path);
    }
}

static void call_file(int slot) {
    static const char *NAMES[] = {"a", "b", "c", "d", "d/", "d/a", "d/e", "d/e/a", "./a", "a/b"};
    static const int FLAGS[] = {O_CREAT, O_CREAT, O_CREAT | O_EXCL, O_TRUNC, O_APPEND, O_DSYNC, O_NOFOLLOW};
    const char *name = NAMES[draw(COUNT(NAMES))], *other = NAMES[draw(COUNT(NAMES))];
    int own = slots[slot], flags = draw(4) ? O_RDWR : draw(2);
    long offset = draw(12000) - 100L;
    struct stat status;

    printf(" %s %s", name, other);
    switch (draw(24)) {
    case 0: case 1: case 2: case 3:
        for (int i = 0; i < 2; i++) flags |= FLAGS[draw(COUNT(FLAGS))];
        keep(slot, "open", open(name, flags, 0640));
        break;
    case 4: case 5: case 6: SHOW(write(own, bytes, draw_bytes(sizeof bytes))); break;
    case 7: SHOW(pwrite(own, bytes, draw_bytes(sizeof bytes), offset)); break;
    case 8: SHOW(writev(own, (struct iovec[]){{bytes, draw_bytes(99)}, {bytes, 0}, {"end", 3}}, 3)); break;
    case 9: show_bytes(SHOW(read(own, bytes, draw(sizeof bytes)))); break;
    case 10: if (fstat(own, &status) != 0 || !S_ISDIR(status.st_mode)) SHOW(lseek(own, offset, draw(3))); break;
    case 11: SHOW(ftruncate(own, offset)); break;
    case 12: SHOW(truncate(name, offset)); break;
    case 13: SHOW(fsync(own)); break;
    case 14: case 15: SHOW(rename(name, other)); break;
    case 16: SHOW(unlink(name)); break;
    case 17: SHOW(mkdir(name, 0750)); break;
    case 18: SHOW(rmdir(name)); break;
    case 19: SHOW(link(name, other)); break;
    case 20: SHOW(symlink(name, other)); break;
    case 21: SHOW(chmod(name, 0700 | draw(0100))); break;
    case 22: printf(" flags=%o", fcntl(own, F_GETFL) & (O_ACCMODE | O_APPEND | O_DSYNC)); break;
    default: if (SHOW(stat(name, &status)) == 0 && S_ISREG(status.st_mode)) printf(" %ld", status.st_size);
    }
}

static void call_files(int seed) {
    char folder[16];
    snprintf(folder, sizeof folder, "%d", seed);
    if (mkdir(folder, 0700) != 0 || chdir(folder) != 0) exit(1);

    for (int i = 0; i < SLOTS; i++) slots[i] = -1;
    for (int i = 0; i < CALLS_PER_SEED; i++) {
        int slot = draw(3);
        printf("\nfile %d:", slot);
        call_file(slot);
    }
    if (chdir("..") != 0) exit(1);
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
    int has_files = strcmp(arguments[1], "files") == 0;
    signal(SIGPIPE, SIG_IGN);
    umask(022);

    // After a restart, the files must be as they were.
    for (int seed = 0; seed < atoi(arguments[2]) && access("done", F_OK) != 0; seed++) {
        state = seed;
        printf("seed %d", seed);
        has_files ? call_files(seed) : call_sockets();

        printf("\n");
        for (int i = 0; i < SLOTS; i++) close(slots[i]);
    }

    if (has_files) {
        close(open("done", O_CREAT | O_WRONLY, 0600));
        show_tree(".");
    }
}
