// Makes random calls and prints their results, so that a host with its own root can be compared with Linux.
//
// Usage: root paths|ids SEED [FOLDER]. With a folder, the program first makes it its real root.
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <linux/capability.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LACKS_RIGHTS = 77, CAPABILITIES_OF_DOCKER = 0xa80425fb };

static unsigned long state;

static unsigned draw(unsigned bound) {
    state = state * 6364136223846793005UL + 1442695040888963407UL;
    return (state >> 33) % bound;
}

static void draw_path(char *path) {
    static const char *const NAMES[] = {"a", "a", "b", "b", "c", "f", "g", "l", "m", "..", "."};

    strcpy(path, draw(3) ? "/" : "");
    for (unsigned count = 1 + draw(3); count > 0; count--) {
        strcat(path, NAMES[draw(sizeof NAMES / sizeof *NAMES)]);
        strcat(path, count > 1 || draw(12) == 0 ? "/" : "");
    }
}

static long report(const char *call, const char *first, const char *second, long result) {
    printf("%s %s %s = %s\n", call, first, second, result < 0 ? strerror(errno) : "ok");
    return result;
}

static void describe(const struct stat *file) {
    printf("  mode %o size %ld\n", file->st_mode, S_ISDIR(file->st_mode) ? 0 : file->st_size);
}

// The root of a host has further names, all of which are longer.
static void list(const char *path) {
    struct dirent **entries;
    int count = report("list", path, "", scandir(path, &entries, NULL, alphasort));

    for (int index = 0; index < count; index++) {
        const struct dirent *entry = entries[index];
        if (strlen(entry->d_name) > 1) continue;
        printf("  %s %d\n", entry->d_name, entry->d_type);

        // As in overlayfs, the listing of an unchanged folder can have other inodes. Only new files have this mode.
        char name[512];
        struct stat file;
        snprintf(name, sizeof name, "%s/%s", path, entry->d_name);
        if (entry->d_type == DT_REG && lstat(name, &file) == 0 && file.st_mode == (S_IFREG | 0640)) {
            printf("  has its inode: %d\n", file.st_ino == entry->d_ino);
        }
    }
}

static void use_file(int folder, const char *path) {
    static const int FLAGS[] = {
        O_RDONLY, O_RDONLY | O_NOFOLLOW, O_RDWR | O_APPEND, O_RDWR | O_CREAT, O_RDWR | O_CREAT | O_EXCL, O_RDWR | O_TRUNC,
    };
    char text[64] = "";

    int flags = FLAGS[draw(sizeof FLAGS / sizeof *FLAGS)];
    int file = report("open", path, "", openat(folder, path, flags, 0640));
    if (file < 0) return;

    if (flags & O_RDWR) report("write", path, "", write(file, "+", 1));
    report("read", path, text, pread(file, text, sizeof text - 1, 0));
    close(file);
}

static void follow_paths(void) {
    int folder = AT_FDCWD;

    for (int step = 0; step < 1500; step++) {
        char path[32], other[32], text[256] = "";
        struct stat file;
        draw_path(path);
        draw_path(other);

        // Linux has no documented order for the errors of two paths.
        snprintf(text, sizeof text, "%s/", dirname(strdupa(other)));
        if (fstatat(folder, text, &file, 0) != 0) strcpy(other, "c");
        memset(text, 0, sizeof text);

        // As in overlayfs, an open folder of an image does not follow a change of its name.
        unsigned call = draw(20);
        if (folder != AT_FDCWD && (call == 4 || call == 5 || call == 7)) {
            close(folder);
            folder = AT_FDCWD;
        }

        switch (call) {
        case 0: case 1: report("mkdir", path, "", mkdirat(folder, path, 0750)); break;
        case 2: report("symlink", other, path, symlinkat(other, folder, path)); break;
        case 3: report("link", path, other, linkat(folder, path, folder, other, draw(2) ? AT_SYMLINK_FOLLOW : 0)); break;
        case 4: case 5: report("rename", path, other, renameat(folder, path, folder, other)); break;
        case 6: report("unlink", path, "", unlinkat(folder, path, 0)); break;
        case 7: report("rmdir", path, "", unlinkat(folder, path, AT_REMOVEDIR)); break;
        case 8: report("readlink", path, text, readlinkat(folder, path, text, sizeof text - 1)); break;
        case 9: report("chmod", path, "", fchmodat(folder, path, 0700 | draw(0100), 0)); break;
        case 10: report("truncate", path, "", truncate(path, draw(3))); break;
        case 11: list(path); break;
        case 12: report("chdir", path, "", chdir(path)); break;
        case 13: report("getcwd", "", text, getcwd(text, sizeof text) ? 0 : -1); break;
        case 14:
            if (folder != AT_FDCWD) close(folder);
            folder = report("enter", path, "", open(path, O_RDONLY | O_DIRECTORY));
            folder = folder < 0 ? AT_FDCWD : folder;
            break;
        case 15: case 16:
            if (report("stat", path, "", fstatat(folder, path, &file, draw(2) ? AT_SYMLINK_NOFOLLOW : 0)) == 0) describe(&file);
            break;
        default: use_file(folder, path);
        }
    }
}

static void change_ids(void) {
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
    struct __user_cap_data_struct sets[2];
    unsigned ids[6];

    for (int step = 0; step < 12; step++) {
        int a = (int)draw(4) - 1, b = (int)draw(4) - 1, c = (int)draw(4) - 1;
        gid_t group = draw(3);
        unsigned mask = ~(1U << (CAP_SETGID + draw(3)));
        syscall(SYS_capget, &header, sets);

        switch (draw(11)) {
        case 0: report("setuid", "", "", syscall(SYS_setuid, a)); break;
        case 1: report("setgid", "", "", syscall(SYS_setgid, a)); break;
        case 2: report("setreuid", "", "", syscall(SYS_setreuid, a, b)); break;
        case 3: report("setregid", "", "", syscall(SYS_setregid, a, b)); break;
        case 4: report("setresuid", "", "", syscall(SYS_setresuid, a, b, c)); break;
        case 5: report("setresgid", "", "", syscall(SYS_setresgid, a, b, c)); break;
        case 6: report("setgroups", "", "", setgroups(1, &group)); break;
        case 7: report("keep", "", "", prctl(PR_SET_KEEPCAPS, group & 1, 0, 0, 0)); break;
        case 8: report("bound", "", "", prctl(PR_CAPBSET_DROP, CAP_SETGID + group, 0, 0, 0)); break;
        case 9: report("ambient", "", "", prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, CAP_SETGID + group, 0, 0)); break;
        default:
            sets[0].inheritable = a > 0 ? CAPABILITIES_OF_DOCKER & mask : 0;
            sets[0].effective = b > 0 ? sets[0].permitted : sets[0].effective & mask;
            sets[0].permitted &= c > 1 ? mask : ~0U;
            report("capset", "", "", syscall(SYS_capset, &header, sets));
        }

        getresuid(ids, ids + 1, ids + 2);
        getresgid(ids + 3, ids + 4, ids + 5);
        syscall(SYS_capget, &header, sets);
        printf("  %u %u %u, %u %u %u,", ids[0], ids[1], ids[2], ids[3], ids[4], ids[5]);
        printf(" %x %x %x\n", sets[0].effective, sets[0].permitted, sets[0].inheritable);
    }
}

static int take_rights_of_docker(void) {
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
    struct __user_cap_data_struct sets[2] = {{CAPABILITIES_OF_DOCKER, CAPABILITIES_OF_DOCKER, 0}, {0, 0, 0}};

    for (unsigned number = 0; number < 64; number++) {
        if (!((unsigned long)(unsigned)CAPABILITIES_OF_DOCKER >> number & 1)) prctl(PR_CAPBSET_DROP, number, 0, 0, 0);
    }
    return syscall(SYS_capset, &header, sets);
}

int main(int count, char **words) {
    int has_paths = strcmp(words[1], "paths") == 0;
    state = strtoul(words[2], NULL, 10);
    umask(022);

    if (count > 3) {
        if (has_paths && getuid() != 0) unshare(CLONE_NEWUSER);
        if (chroot(words[3]) != 0 || chdir("/") != 0 || (!has_paths && take_rights_of_docker() != 0)) return LACKS_RIGHTS;
    }

    if (has_paths) {
        follow_paths();
        return 0;
    }

    // A process never regains what it has given up.
    for (int child = 0; child < 40; child++) {
        state += draw(1000);
        if (fork() == 0) {
            change_ids();
            return 0;
        }
        wait(NULL);
    }
    return 0;
}
