// The setting is `default`, `nometasync` or `nosync`.
#include <lmdb.h>

#include "store.h"

static MDB_env *environment;

static void demand(int code) {
    if (code != 0) {
        fail(mdb_strerror(code));
    }
}

static MDB_val wrap(const string &text) {
    return {text.size(), const_cast<char *>(text.data())};
}

static std::pair<MDB_txn *, MDB_dbi> begin(unsigned flags) {
    MDB_txn *transaction;
    MDB_dbi table;
    demand(mdb_txn_begin(environment, nullptr, flags, &transaction));
    demand(mdb_dbi_open(transaction, nullptr, 0, &table));
    return {transaction, table};
}

void open_store(const string &setting) {
    // A single process needs no lock file, and atropos cannot list all states of a mapped file.
    unsigned flags = MDB_NOSUBDIR | MDB_NOLOCK;
    if (setting == "nometasync") {
        flags |= MDB_NOMETASYNC;
    } else if (setting == "nosync") {
        flags |= MDB_NOSYNC;
    }

    demand(mdb_env_create(&environment));
    demand(mdb_env_open(environment, "db", flags, 0644));
}

void put(const string &key, const string &value) {
    auto [transaction, table] = begin(0);
    MDB_val name = wrap(key), data = wrap(value);

    demand(mdb_put(transaction, table, &name, &data, 0));
    demand(mdb_txn_commit(transaction));
}

std::optional<string> get(const string &key) {
    auto [transaction, table] = begin(MDB_RDONLY);
    MDB_val name = wrap(key), data;

    std::optional<string> value;
    int code = mdb_get(transaction, table, &name, &data);
    if (code != MDB_NOTFOUND) {
        demand(code);
        value = string(static_cast<char *>(data.mv_data), data.mv_size);
    }

    mdb_txn_abort(transaction);
    return value;
}
