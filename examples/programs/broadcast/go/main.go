// A node for Maelstrom's workload broadcast.
//
// The node forwards each new value to its neighbours, and retries until they acknowledge it.
// With --give-up it has a bug: it stops after 10 attempts, so a long partition loses a value.
//
//	GOOS=wasip1 GOARCH=wasm go build -o broadcast.wasm .
//	atropos maelstrom test -w broadcast --bin broadcast.wasm --nemesis partition
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"log"
	"os"
	"sync"
	"time"
)

const (
	retryInterval = time.Second
	maxAttempts   = 10
)

var giveUp = flag.Bool("give-up", false, "stop forwarding a value after 10 attempts (a bug)")

type message[Body any] struct {
	Src  string `json:"src"`
	Dest string `json:"dest"`
	Body Body   `json:"body"`
}

// incoming has the fields of all bodies that the node receives.
type incoming struct {
	Type      string              `json:"type"`
	MsgID     int                 `json:"msg_id"`
	InReplyTo int                 `json:"in_reply_to"`
	NodeID    string              `json:"node_id"`
	Topology  map[string][]string `json:"topology"`
	Value     int                 `json:"message"`
}

type broadcast struct {
	Type  string `json:"type"`
	MsgID int    `json:"msg_id"`
	Value int    `json:"message"`
}

type reply struct {
	Type      string `json:"type"`
	InReplyTo int    `json:"in_reply_to"`
}

type readReply struct {
	reply
	Values []int `json:"messages"`
}

type node struct {
	// mutex guards all fields. Messages and retries run on different goroutines.
	mutex  sync.Mutex
	stdout *json.Encoder

	id         string
	neighbours []string

	// values and isKnown hold the same values.
	values  []int
	isKnown map[int]bool

	lastMsgID int
	// retries has a timer for each forwarded value without an acknowledgement, by msg_id.
	retries map[int]*time.Timer
}

func main() {
	flag.Parse()

	n := &node{
		stdout:  json.NewEncoder(os.Stdout),
		values:  []int{},
		isKnown: map[int]bool{},
		retries: map[int]*time.Timer{},
	}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var received message[incoming]
		if err := json.Unmarshal(lines.Bytes(), &received); err != nil {
			log.Fatal(err)
		}
		n.onMessage(received.Src, received.Body)
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}

func (n *node) onMessage(src string, body incoming) {
	n.mutex.Lock()
	defer n.mutex.Unlock()

	ok := reply{Type: body.Type + "_ok", InReplyTo: body.MsgID}

	switch body.Type {
	case "init":
		n.id = body.NodeID
		n.send(src, ok)
	case "topology":
		n.neighbours = body.Topology[n.id]
		n.send(src, ok)
	case "read":
		n.send(src, readReply{reply: ok, Values: n.values})
	case "broadcast":
		n.learn(src, body.Value)
		n.send(src, ok)
	case "broadcast_ok":
		n.stopRetries(body.InReplyTo)
	default:
		log.Printf("ignoring a message of the type %q", body.Type)
	}
}

func (n *node) learn(src string, value int) {
	if n.isKnown[value] {
		return
	}
	n.isKnown[value] = true
	n.values = append(n.values, value)

	for _, neighbour := range n.neighbours {
		if neighbour != src {
			n.lastMsgID++
			n.forward(neighbour, broadcast{Type: "broadcast", MsgID: n.lastMsgID, Value: value}, 1)
		}
	}
}

// forward sends a value, and schedules the next attempt.
func (n *node) forward(neighbour string, body broadcast, attempt int) {
	n.send(neighbour, body)

	n.retries[body.MsgID] = time.AfterFunc(retryInterval, func() {
		n.onTimeout(neighbour, body, attempt)
	})
}

func (n *node) onTimeout(neighbour string, body broadcast, attempt int) {
	n.mutex.Lock()
	defer n.mutex.Unlock()

	// The acknowledgement can arrive while this goroutine waits for the mutex.
	if n.retries[body.MsgID] == nil {
		return
	}

	if *giveUp && attempt == maxAttempts {
		log.Printf("giving up on sending %d to %s", body.Value, neighbour)
		n.stopRetries(body.MsgID)
		return
	}
	n.forward(neighbour, body, attempt+1)
}

func (n *node) stopRetries(msgID int) {
	if timer := n.retries[msgID]; timer != nil {
		timer.Stop()
		delete(n.retries, msgID)
	}
}

func (n *node) send(dest string, body any) {
	if err := n.stdout.Encode(message[any]{Src: n.id, Dest: dest, Body: body}); err != nil {
		log.Fatal(err)
	}
}
