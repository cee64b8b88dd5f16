// Writes one assertion through a buffer, or fills a mapping, and stays up. The argument selects how.

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define MAPPED_BYTES (3 << 20)
#define HEAP_BYTES (1 << 30)
#define LINE "{\"antithesis_assert\": {\"assert_type\": \"always\", \"message\": \"m\", \"condition\": %s}}\n"

// Like a `BufferedWriter` of Java, at the end of a large heap. No other copy of the line is complete.
static void buffer_as_utf16(const char *condition) {
    char *heap = mmap(NULL, HEAP_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    unsigned short *next = (unsigned short *)(heap + HEAP_BYTES) - 1000;

    for (const char *letter = LINE; *letter; letter++) {
        if (*letter != '%') {
            *next++ = *letter;
            continue;
        }

        letter++;
        while (*condition) {
            *next++ = *condition++;
        }
    }
}

static void write_assertion(const char *mode, const char *condition) {
    static char buffer[8192];

    FILE *file = fopen(getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), "w");
    if (strcmp(mode, "utf-16") == 0) {
        buffer_as_utf16(condition);
        return;
    }
    if (strncmp(mode, "own-buffer", 10) == 0) {
        setvbuf(file, buffer, _IOFBF, sizeof buffer);
    }

    if (strstr(mode, "-later")) {
        fprintf(file, LINE, "true");
        fflush(file);
    }
    fprintf(file, LINE, condition);

    if (strstr(mode, "-exit")) {
        _exit(0);
    } else if (strstr(mode, "-abort")) {
        abort();
    } else if (strstr(mode, "-exec")) {
        execlp("true", "true", NULL);
    }
}

static void fill_mapping(const char *mode) {
    int file = open("mapped", O_RDWR | O_CREAT, 0644);
    if (ftruncate(file, strcmp(mode, "map-beyond-end") == 0 ? 1 : MAPPED_BYTES) != 0) {
        abort();
    }

    char *bytes = mmap(NULL, MAPPED_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (strcmp(mode, "map-removed") == 0) {
        unlink("mapped");
        close(file);
    }

    usleep(300000);
    memset(bytes, 'x', MAPPED_BYTES);
}

int main(int count, char **arguments) {
    if (count == 3) {
        write_assertion(arguments[1], arguments[2]);
    } else {
        fill_mapping(arguments[1]);
    }

    return sleep(100);
}
