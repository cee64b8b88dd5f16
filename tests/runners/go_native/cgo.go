package main

// #include <unistd.h>
import "C"

func init() {
	pause = func() { C.usleep(100) }
}
