// Writes one assertion through a buffer, or fills a mapping, and stays up. The argument selects how.

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define MAPPED_BYTES (3 << 20)

static void write_assertion(const char *mode, const char *condition) {
    static char buffer[8192];

    FILE *file = fopen(getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), "w");
    if (strcmp(mode, "own-buffer") == 0) {
        setvbuf(file, buffer, _IOFBF, sizeof buffer);
    }

    fprintf(file, "{\"antithesis_assert\": {\"assert_type\": \"always\", \"message\": \"m\", \"condition\": %s}}\n",
            condition);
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
