// Maelstrom's messages on stdin and stdout, and calls that wait for a reply.

package main

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync"
	"time"
)

const callTimeout = time.Second

var errTimeout = errors.New("no reply in time")

// body is the body of an outgoing message.
type body map[string]any

// message is an incoming message.
type message struct {
	Src    string          `json:"src"`
	Body   json.RawMessage `json:"body"`
	header header
}

type header struct {
	Type      string `json:"type"`
	MsgID     int    `json:"msg_id"`
	InReplyTo int    `json:"in_reply_to"`
}

func (m message) decode(target any) {
	check(json.Unmarshal(m.Body, target))
}

type network struct {
	id    string
	stdin *json.Decoder

	// mutex guards the fields below.
	mutex     sync.Mutex
	stdout    *json.Encoder
	lastMsgID int
	openCalls map[int]chan message
}

func newNetwork() *network {
	return &network{
		stdin:     json.NewDecoder(os.Stdin),
		stdout:    json.NewEncoder(os.Stdout),
		openCalls: map[int]chan message{},
	}
}

// receive returns the next request. It hands replies to their calls in the meantime.
func (n *network) receive() message {
	for {
		var received message
		err := n.stdin.Decode(&received)
		if err == io.EOF {
			os.Exit(0)
		}
		check(err)

		received.decode(&received.header)
		if received.header.InReplyTo == 0 {
			return received
		}

		// A late or duplicated reply finds no call.
		if replies := n.closeCall(received.header.InReplyTo); replies != nil {
			replies <- received
		}
	}
}

// call sends a request, and waits for its reply. After a timeout the request may still arrive.
func (n *network) call(dest string, request body) (message, error) {
	replies := make(chan message, 1)
	msgID := n.openCall(replies)
	defer n.closeCall(msgID)

	request["msg_id"] = msgID
	n.send(dest, request)

	timeout := time.NewTimer(callTimeout)
	defer timeout.Stop()

	select {
	case reply := <-replies:
		return reply, nil
	case <-timeout.C:
		return message{}, errTimeout
	}
}

func (n *network) reply(request message, reply body) {
	reply["in_reply_to"] = request.header.MsgID
	n.send(request.Src, reply)
}

func (n *network) send(dest string, content body) {
	n.mutex.Lock()
	defer n.mutex.Unlock()

	check(n.stdout.Encode(body{"src": n.id, "dest": dest, "body": content}))
}

func (n *network) openCall(replies chan message) int {
	n.mutex.Lock()
	defer n.mutex.Unlock()

	n.lastMsgID++
	n.openCalls[n.lastMsgID] = replies

	return n.lastMsgID
}

func (n *network) closeCall(msgID int) chan message {
	n.mutex.Lock()
	defer n.mutex.Unlock()

	replies := n.openCalls[msgID]
	delete(n.openCalls, msgID)

	return replies
}
