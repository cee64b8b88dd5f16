// The workload and the check of a key-value store. Each library implements the three functions.
//
// Usage: PROGRAM prepare               stores the key 0
//        PROGRAM write SETTING         stores the keys 1 and 2, and prints each after its commit
//        PROGRAM check intact|durable
//
// `intact` demands that the store opens, has its prepared key and no wrong value, and accepts a write.
// `durable` also demands each key on stdin.
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <optional>
#include <set>
#include <string>

using std::string;

// Opens or creates the store `db`, and runs its recovery.
void open_store(const string &setting);
void put(const string &key, const string &value);
std::optional<string> get(const string &key);

constexpr int MAX_KEY = 2;

[[noreturn]] inline void fail(const string &reason) {
    std::cout << reason << std::endl;
    std::_Exit(1);
}

// A value spans two pages, so a power cut can keep a part of it.
inline string value_of(int key) {
    return string(5000, 'a' + key);
}

inline void write_keys(const string &setting, int first, int last) {
    open_store(setting);

    for (int key = first; key <= last; key++) {
        put(std::to_string(key), value_of(key));
        std::cout << key << std::endl;
    }
}

inline void check(bool is_durable) {
    std::set<int> promised;
    for (int key; is_durable && std::cin >> key;) {
        promised.insert(key);
    }
    if (std::filesystem::exists("prepared")) {
        promised.insert(0);
    }

    open_store("default");

    for (int key = 0; key <= MAX_KEY; key++) {
        auto found = get(std::to_string(key));

        if (found && *found != value_of(key)) {
            fail("the key " + std::to_string(key) + " has a wrong value");
        }
        if (!found && promised.count(key)) {
            fail("the key " + std::to_string(key) + " is lost");
        }
    }

    put("next", "value");
}

int main(int count, char **words) {
    string command = count > 1 ? words[1] : "";
    string argument = count > 2 ? words[2] : "";

    if (command == "prepare") {
        write_keys("default", 0, 0);
        std::ofstream marker("prepared");
    } else if (command == "write") {
        write_keys(argument, 1, MAX_KEY);
    } else if (command == "check" && (argument == "intact" || argument == "durable")) {
        check(argument == "durable");
    } else {
        fail("expected `prepare`, `write SETTING`, `check intact` or `check durable`");
    }

    // A clean shutdown could sync what the commits have not.
    std::_Exit(0);
}
