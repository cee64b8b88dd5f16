// A node for the workload echo, with which ../go_native.sh tests the native runner.
//
// The argument names a behaviour, which runs before each reply. It panics if the runner treats it
// wrongly. The id of the reply is a hash of what could differ between runs.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
)

var behaviours = map[string]func() interface{}{
	"calls":    useRuntime,
	"computes": compute,

	// These wait in a loop for another goroutine.
	"flag":      func() interface{} { return spin(waitForFlag) },
	"select":    func() interface{} { return spin(countInSelect) },
	"map":       func() interface{} { return spin(countInMap) },
	"allocates": func() interface{} { return spin(countAllocations) },
	"yields":    func() interface{} { return spin(countYields) },
	"talks":     func() interface{} { return spin(countExchanges) },

	// No rule says where this loop could stop.
	"counts": func() interface{} { return spin(countRounds) },
}

var (
	pause = func() { _ = syscall.Nanosleep(&syscall.Timespec{Nsec: 100000}, nil) }
	// The compiler cannot remove an allocation that is stored here.
	garbage []byte
)

type message struct {
	Src  string                 `json:"src"`
	Dest string                 `json:"dest"`
	Body map[string]interface{} `json:"body"`
}

func main() {
	if os.Args[1] == "child" {
		fmt.Print(os.Getppid())
		return
	}

	replies := json.NewEncoder(os.Stdout)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var request message
		check(json.Unmarshal(lines.Bytes(), &request) == nil, "the request is not JSON")

		body := map[string]interface{}{
			"type":        fmt.Sprint(request.Body["type"], "_ok"),
			"in_reply_to": request.Body["msg_id"],
		}
		if request.Body["type"] == "echo" {
			body["echo"] = request.Body["echo"]
			body["msg_id"] = crc32.ChecksumIEEE([]byte(fmt.Sprint(behaviours[os.Args[1]]())))
		}

		reply := message{Src: request.Dest, Dest: request.Src, Body: body}
		check(replies.Encode(reply) == nil, "stdout is closed")
	}
}

func check(condition bool, problem string) {
	if !condition {
		panic(problem)
	}
}

func useRuntime() interface{} {
	func() {
		defer func() { check(recover() != nil, "nil has a value") }()
		var missing *int
		fmt.Println(*missing)
	}()

	self, _ := os.Executable()
	parent, err := exec.Command(self, "child").Output()
	check(err == nil && string(parent) == fmt.Sprint(os.Getpid()), "the child has another parent")

	// Its thread ends with it.
	done := make(chan bool)
	go func() {
		runtime.LockOSThread()
		close(done)
	}()
	<-done

	// A stall can take 3 ms, but the sleep of `sysmon` 10 ms.
	start := time.Now()
	pause()
	check(time.Since(start) < 4*time.Millisecond, "a sleep of the program was stretched")

	runtime.GC()
	var order []int
	for key := range map[int]bool{1: true, 2: true, 3: true, 4: true} {
		order = append(order, key)
	}
	return fmt.Sprint(order, &order[0], time.Now().UnixNano())
}

// Work that takes a tenth of a second on Linux must not seem much longer.
func compute() interface{} {
	start := time.Now()
	sum := uint64(1)
	for round := 0; round < 1000000; round++ {
		garbage = make([]byte, 16)
		for step := 0; step < 100; step++ {
			sum = sum*6364136223846793005 + 1
		}
	}

	check(time.Since(start) < 100*time.Millisecond, "the computation was slowed")
	return sum
}

// spin ends the loop after a sleep and a collection, for which Go must preempt it.
func spin(loop func(isDone *int32) int) int {
	var isDone int32
	rounds := make(chan int)
	go func() { rounds <- loop(&isDone) }()

	time.Sleep(5 * time.Millisecond)
	if runtime.Version() > "go1.14" {
		runtime.GC()
	}

	atomic.StoreInt32(&isDone, 1)
	return <-rounds
}

func waitForFlag(isDone *int32) int {
	for atomic.LoadInt32(isDone) == 0 {
	}
	return 0
}

func countRounds(isDone *int32) (rounds int) {
	for ; atomic.LoadInt32(isDone) == 0; rounds++ {
	}
	return
}

func countInSelect(isDone *int32) (rounds int) {
	first, second := make(chan bool), make(chan bool)
	for ; atomic.LoadInt32(isDone) == 0; rounds++ {
		select {
		case <-first:
		case <-second:
		default:
		}
	}
	return
}

func countInMap(isDone *int32) (rounds int) {
	pending := map[int]bool{1: true}
	for atomic.LoadInt32(isDone) == 0 {
		for key := range pending {
			rounds += key
		}
	}
	return
}

func countAllocations(isDone *int32) (rounds int) {
	for ; atomic.LoadInt32(isDone) == 0; rounds++ {
		garbage = make([]byte, 64)
	}
	return
}

func countYields(isDone *int32) (rounds int) {
	for ; atomic.LoadInt32(isDone) == 0; rounds++ {
		runtime.Gosched()
	}
	return
}

func countExchanges(isDone *int32) (rounds int) {
	ball := make(chan int)
	defer close(ball)

	go func() {
		for count := range ball {
			ball <- count + 1
		}
	}()

	for atomic.LoadInt32(isDone) == 0 {
		ball <- rounds
		rounds = <-ball
	}
	return
}
