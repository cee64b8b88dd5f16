// A raft.Transport over Maelstrom's messages. The address of a node is its name.

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"log"

	"github.com/hashicorp/raft"
)

type transport struct {
	network  *network
	consumer chan raft.RPC
}

// In both bodies, Payload points to the struct of the library that receives the field.
type rpcRequest struct {
	Payload  any    `json:"payload"`
	Snapshot []byte `json:"snapshot"`
}

type rpcReply struct {
	Payload any    `json:"payload"`
	Failure string `json:"failure"`
}

func newTransport(network *network) *transport {
	return &transport{network: network, consumer: make(chan raft.RPC)}
}

// onRequest hands an RPC of another node to the library, and sends the response.
func (t *transport) onRequest(received message) {
	var request rpcRequest
	switch received.header.Type {
	case "append_entries":
		request.Payload = &raft.AppendEntriesRequest{}
	case "request_vote":
		request.Payload = &raft.RequestVoteRequest{}
	case "install_snapshot":
		request.Payload = &raft.InstallSnapshotRequest{}
	case "timeout_now":
		request.Payload = &raft.TimeoutNowRequest{}
	default:
		log.Panicf("unknown type of message %q", received.header.Type)
	}
	received.decode(&request)

	responses := make(chan raft.RPCResponse, 1)
	t.consumer <- raft.RPC{
		Command:  request.Payload,
		Reader:   bytes.NewReader(request.Snapshot),
		RespChan: responses,
	}
	response := <-responses

	reply := body{"type": received.header.Type + "_ok", "payload": response.Response}
	if response.Error != nil {
		reply["failure"] = response.Error.Error()
	}
	t.network.reply(received, reply)
}

func (t *transport) call(target raft.ServerAddress, request body, response any) error {
	received, err := t.network.call(string(target), request)
	if err != nil {
		return err
	}

	reply := rpcReply{Payload: response}
	if err := json.Unmarshal(received.Body, &reply); err != nil {
		return err
	}
	if reply.Failure != "" {
		return errors.New(reply.Failure)
	}

	return nil
}

func (t *transport) AppendEntries(
	_ raft.ServerID,
	target raft.ServerAddress,
	request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse,
) error {
	return t.call(target, body{"type": "append_entries", "payload": request}, response)
}

func (t *transport) RequestVote(
	_ raft.ServerID,
	target raft.ServerAddress,
	request *raft.RequestVoteRequest,
	response *raft.RequestVoteResponse,
) error {
	return t.call(target, body{"type": "request_vote", "payload": request}, response)
}

func (t *transport) InstallSnapshot(
	_ raft.ServerID,
	target raft.ServerAddress,
	request *raft.InstallSnapshotRequest,
	response *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	snapshot, err := io.ReadAll(data)
	if err != nil {
		return err
	}

	content := body{"type": "install_snapshot", "payload": request, "snapshot": snapshot}
	return t.call(target, content, response)
}

func (t *transport) TimeoutNow(
	_ raft.ServerID,
	target raft.ServerAddress,
	request *raft.TimeoutNowRequest,
	response *raft.TimeoutNowResponse,
) error {
	return t.call(target, body{"type": "timeout_now", "payload": request}, response)
}

// A pipeline needs a connection that keeps the order of messages.
func (t *transport) AppendEntriesPipeline(
	raft.ServerID,
	raft.ServerAddress,
) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// Heartbeats take the way of all other RPCs, as the interface allows.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

func (t *transport) Consumer() <-chan raft.RPC {
	return t.consumer
}

func (t *transport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(t.network.id)
}

func (t *transport) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

func (t *transport) DecodePeer(encoded []byte) raft.ServerAddress {
	return raft.ServerAddress(encoded)
}
