// A node for Maelstrom's workload lin-kv, built on github.com/hashicorp/raft as published.
//
// The log and the votes are in memory, so a node must not crash: Raft needs them after a restart.
// Partitions and pauses keep the contract of the library. ../README.md has the commands.
//
//   - network.go exchanges messages on stdin and stdout.
//   - transport.go carries the RPCs of the library in such messages.
//   - store.go is the replicated state machine.
//   - server.go answers the clients.
package main

import (
	"log"

	"github.com/hashicorp/raft"
)

type initRequest struct {
	NodeID  string   `json:"node_id"`
	NodeIDs []string `json:"node_ids"`
}

func main() {
	network := newNetwork()

	first := network.receive()
	var cluster initRequest
	first.decode(&cluster)
	network.id = cluster.NodeID

	transport := newTransport(network)
	server := &server{network: network, raft: startRaft(cluster, transport)}
	network.reply(first, body{"type": "init_ok"})

	for {
		request := network.receive()

		switch request.header.Type {
		case "read", "write", "cas":
			go server.onClientRequest(request)
		case "forward":
			go server.onForwardedRequest(request)
		default:
			go transport.onRequest(request)
		}
	}
}

func startRaft(cluster initRequest, transport raft.Transport) *raft.Raft {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(cluster.NodeID)
	config.LogLevel = "INFO"

	var members raft.Configuration
	for _, id := range cluster.NodeIDs {
		member := raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)}
		members.Servers = append(members.Servers, member)
	}

	// All nodes may bootstrap, because their configurations are identical.
	logs := raft.NewInmemStore()
	votes := raft.NewInmemStore()
	snapshots := raft.NewInmemSnapshotStore()
	check(raft.BootstrapCluster(config, logs, votes, snapshots, transport, members))

	node, err := raft.NewRaft(config, newStore(), logs, votes, snapshots, transport)
	check(err)

	return node
}

// check ends the node after an error that only a bug can cause.
func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}
