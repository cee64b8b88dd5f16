// Answers the clients. Every operation goes through the log, so reads are linearizable too.

package main

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Maelstrom's error codes. The first two leave open whether the operation takes effect.
const (
	timedOut               = 0
	unknownOutcome         = 13
	temporarilyUnavailable = 11
	keyDoesNotExist        = 20
	preconditionFailed     = 22
)

const enqueueTimeout = time.Second

type server struct {
	network *network
	raft    *raft.Raft
}

func (s *server) onClientRequest(request message) {
	var op operation
	request.decode(&op)

	switch leader := string(s.raft.Leader()); leader {
	case "":
		s.network.reply(request, errorBody(temporarilyUnavailable, "no leader is known"))
	case s.network.id:
		s.network.reply(request, s.apply(op))
	default:
		s.network.reply(request, s.forward(leader, op))
	}
}

// forward never retries: the log would apply a repeated operation twice.
func (s *server) forward(leader string, op operation) body {
	received, err := s.network.call(leader, body{"type": "forward", "operation": op})
	if err != nil {
		return errorBody(timedOut, err.Error())
	}

	var reply body
	received.decode(&reply)

	return reply
}

// onForwardedRequest does not forward again, so that no request goes round in a circle.
func (s *server) onForwardedRequest(request message) {
	var forwarded struct {
		Operation operation `json:"operation"`
	}
	request.decode(&forwarded)

	s.network.reply(request, s.apply(forwarded.Operation))
}

func (s *server) apply(op operation) body {
	entry, err := json.Marshal(op)
	check(err)

	future := s.raft.Apply(entry, enqueueTimeout)
	err = future.Error()

	switch {
	case err == nil:
		return future.Response().(body)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout):
		// The entry has not reached any log.
		return errorBody(temporarilyUnavailable, err.Error())
	default:
		// After ErrLeadershipLost, the next leader may still commit the entry.
		return errorBody(unknownOutcome, err.Error())
	}
}

func errorBody(code int, text string) body {
	return body{"type": "error", "code": code, "text": text}
}
