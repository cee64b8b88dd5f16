// The setting is `sync` or `default`. RocksDB has the same interface.
#ifdef ROCKSDB
#include <rocksdb/db.h>
namespace leveldb = rocksdb;
#else
#include <leveldb/db.h>
#endif

#include "store.h"

static leveldb::DB *db;
static leveldb::WriteOptions write_options;

static void demand(const leveldb::Status &status) {
    if (!status.ok()) {
        fail(status.ToString());
    }
}

void open_store(const string &setting) {
    leveldb::Options options;
    options.create_if_missing = true;
    write_options.sync = setting == "sync";

    demand(leveldb::DB::Open(options, "db", &db));
}

void put(const string &key, const string &value) {
    demand(db->Put(write_options, key, value));
}

std::optional<string> get(const string &key) {
    string value;
    auto status = db->Get({}, key, &value);
    if (status.IsNotFound()) {
        return {};
    }

    demand(status);
    return value;
}
