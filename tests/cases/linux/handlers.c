/* Correct by sigaction(2), sigaltstack(2), signalfd(2) and timer_getoverrun(2). Exits with 0 on Linux. */
#define _GNU_SOURCE
#include <errno.h>
#include <fenv.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? 0 : (fprintf(stderr, "line %d: %s\n", __LINE__, #condition), exit(3), 0))

static char stack[1 << 16];
static char *volatile frame;
static volatile int count, rounding, stack_flags;
static sigset_t mask_in_handler;
static sigjmp_buf before_fault;
static int ends[2];

static void handle(int number, int flags, void (*handler)(int, siginfo_t *, void *)) {
    struct sigaction action = {.sa_sigaction = handler, .sa_flags = SA_SIGINFO | flags};
    CHECK(sigaction(number, &action, 0) == 0);
}

static sigset_t make_set(int number) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    return set;
}

static int is_blocked(int number) {
    sigset_t set;
    sigprocmask(SIG_BLOCK, 0, &set);
    return sigismember(&set, number);
}

static void look_around(int number, siginfo_t *information, void *context) {
    stack_t own;
    sigaltstack(0, &own);
    sigprocmask(SIG_BLOCK, 0, &mask_in_handler);

    frame = __builtin_frame_address(0);
    stack_flags = own.ss_flags;
    rounding = fegetround();
    count++;
}

static void use_own_stack(void) {
    CHECK(sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = 100}, 0) == -1 && errno == ENOMEM);
    CHECK(sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, 0) == 0);

    handle(SIGUSR1, SA_ONSTACK, look_around);
    fesetround(FE_UPWARD);
    raise(SIGUSR1);
    CHECK(frame > stack && frame < stack + sizeof stack && stack_flags == SS_ONSTACK);
    CHECK(rounding == FE_TONEAREST && fegetround() == FE_UPWARD);
    CHECK(sigismember(&mask_in_handler, SIGUSR1) && !is_blocked(SIGUSR1));

    handle(SIGUSR1, SA_NODEFER | SA_RESETHAND, look_around);
    raise(SIGUSR1);
    CHECK(labs(frame - (char *)__builtin_frame_address(0)) < 1 << 16 && stack_flags == 0);
    CHECK(!sigismember(&mask_in_handler, SIGUSR1) && signal(SIGUSR1, SIG_DFL) == SIG_DFL);
}

static void skip_instruction(int number, siginfo_t *information, void *context) {
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    registers[REG_RIP] += 2;
    registers[REG_RAX] = 7;
}

static void jump_back(int number, siginfo_t *information, void *context) {
    siglongjmp(before_fault, information->si_addr == (void *)8);
}

static void change_context(void) {
    long result;
    handle(SIGILL, 0, skip_instruction);
    __asm__ volatile("ud2" : "=a"(result));
    CHECK(result == 7);

    handle(SIGSEGV, 0, jump_back);
    volatile int *volatile wrong = (int *)8;
    if (sigsetjmp(before_fault, 1) != 1) exit(4 + *wrong);
    CHECK(!is_blocked(SIGSEGV));
}

static void fill_pipe(int number, siginfo_t *information, void *context) { CHECK(write(ends[1], "a", 1) == 1); }

static void restart_calls(void) {
    char byte;
    CHECK(pipe(ends) == 0);

    handle(SIGALRM, SA_RESTART, fill_pipe);
    ualarm(50000, 0);
    CHECK(read(ends[0], &byte, 1) == 1);

    handle(SIGALRM, 0, look_around);
    ualarm(50000, 0);
    CHECK(read(ends[0], &byte, 1) == -1 && errno == EINTR);

    sigset_t alarms = make_set(SIGALRM), others = make_set(SIGHUP);
    sigprocmask(SIG_BLOCK, &alarms, 0);
    raise(SIGALRM);
    count = 0;
    CHECK(ppoll(0, 0, 0, &others) == -1 && errno == EINTR && count == 1);
    CHECK(sigismember(&mask_in_handler, SIGHUP) && is_blocked(SIGALRM) && !is_blocked(SIGHUP));
}

static void read_signals(void) {
    sigset_t set = make_set(SIGUSR2);
    sigprocmask(SIG_BLOCK, &set, 0);
    int descriptor = signalfd(-1, &set, SFD_NONBLOCK), events = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN};
    struct signalfd_siginfo record;

    CHECK(epoll_ctl(events, EPOLL_CTL_ADD, descriptor, &event) == 0 && epoll_wait(events, &event, 1, 0) == 0);
    CHECK(read(descriptor, &record, sizeof record) == -1 && errno == EAGAIN);
    CHECK(read(descriptor, &record, 8) == -1 && errno == EINVAL);

    // The copy in a child has the signals of that child.
    pid_t child = fork();
    if (child == 0) {
        struct pollfd interest = {descriptor, POLLIN};
        sigqueue(getppid(), SIGUSR2, (union sigval){.sival_int = 5});
        CHECK(poll(&interest, 1, -1) == 1 && read(descriptor, &record, sizeof record) == sizeof record);
        _exit(record.ssi_pid != getppid());
    }

    CHECK(epoll_wait(events, &event, 1, -1) == 1 && read(descriptor, &record, sizeof record) == sizeof record);
    CHECK(record.ssi_signo == SIGUSR2 && record.ssi_pid == child && record.ssi_int == 5);
    CHECK(epoll_wait(events, &event, 1, 0) == 0);

    int status;
    CHECK(kill(child, SIGUSR2) == 0 && wait(&status) == child && status == 0);
}

static void count_overruns(void) {
    sigset_t set = make_set(SIGRTMIN);
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN};
    siginfo_t information;
    timer_t timer;

    sigprocmask(SIG_BLOCK, &set, 0);
    timer_create(CLOCK_MONOTONIC, &event, &timer);
    timer_settime(timer, 0, &(struct itimerspec){{0, 10000000}, {0, 10000000}}, 0);
    usleep(55000);

    CHECK(sigwaitinfo(&set, &information) == SIGRTMIN && information.si_overrun >= 4);
    CHECK(timer_getoverrun(timer) == information.si_overrun && timer_delete(timer) == 0);
}

static __thread int own_value;

static void *act_as_thread(void *unused) {
    char name[16];
    own_value = 2;
    fesetround(FE_DOWNWARD);
    prctl(PR_SET_NAME, "second");
    usleep(1000);

    prctl(PR_GET_NAME, name);
    CHECK(own_value == 2 && fegetround() == FE_DOWNWARD && !strcmp(name, "second"));
    CHECK(write(ends[1], "a", 1) == 1);
    pause();
    return 0;
}

static void keep_threads_apart(void) {
    char name[16];
    pthread_t thread;
    void *result;

    fesetround(FE_UPWARD);
    prctl(PR_SET_NAME, "first");
    pthread_create(&thread, 0, act_as_thread, 0);
    CHECK(read(ends[0], name, 1) == 1);

    prctl(PR_GET_NAME, name);
    CHECK(own_value == 0 && fegetround() == FE_UPWARD && !strcmp(name, "first"));
    CHECK(pthread_cancel(thread) == 0 && pthread_join(thread, &result) == 0 && result == PTHREAD_CANCELED);
}

int main(int arguments, char **names) {
    if (arguments > 1) {
        sigset_t pending;
        sigpending(&pending);
        CHECK(is_blocked(SIGUSR2) && sigismember(&pending, SIGUSR2));
        CHECK(signal(SIGHUP, SIG_DFL) == SIG_IGN && signal(SIGILL, SIG_DFL) == SIG_DFL);
        return 0;
    }

    use_own_stack();
    change_context();
    restart_calls();
    read_signals();
    count_overruns();
    keep_threads_apart();

    signal(SIGHUP, SIG_IGN);
    raise(SIGUSR2);
    return execl("/proc/self/exe", names[0], "again", NULL);
}
