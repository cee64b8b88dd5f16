// The replicated state machine: a map of registers. The library calls it from one goroutine.

package main

import (
	"encoding/json"
	"io"

	"github.com/hashicorp/raft"
)

// operation is the request of a client, and the content of a log entry.
type operation struct {
	Type  string `json:"type"`
	Key   int    `json:"key"`
	Value int    `json:"value"`
	From  int    `json:"from"`
	To    int    `json:"to"`
}

type store struct {
	values map[int]int
}

func newStore() *store {
	return &store{values: map[int]int{}}
}

// Apply executes a committed operation, and returns the reply for the client.
func (s *store) Apply(entry *raft.Log) any {
	var op operation
	check(json.Unmarshal(entry.Data, &op))
	current, exists := s.values[op.Key]

	switch {
	case op.Type == "write":
		s.values[op.Key] = op.Value
		return body{"type": "write_ok"}
	case !exists:
		return errorBody(keyDoesNotExist, "the key does not exist")
	case op.Type == "read":
		return body{"type": "read_ok", "value": current}
	case current != op.From:
		return errorBody(preconditionFailed, "the key has another value")
	default:
		s.values[op.Key] = op.To
		return body{"type": "cas_ok"}
	}
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	encoded, err := json.Marshal(s.values)
	return snapshot(encoded), err
}

func (s *store) Restore(source io.ReadCloser) error {
	defer source.Close()

	s.values = map[int]int{}
	return json.NewDecoder(source).Decode(&s.values)
}

// snapshot holds the values in JSON.
type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		sink.Cancel()
		return err
	}

	return sink.Close()
}

func (s snapshot) Release() {}
