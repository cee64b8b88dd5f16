module example.com/hashicorp-raft

go 1.21

require github.com/hashicorp/raft v1.1.2

// The versions with which the example is tested. `go mod tidy` writes go.sum.
require (
	github.com/armon/go-metrics v0.3.4 // indirect
	github.com/fatih/color v1.7.0 // indirect
	github.com/hashicorp/go-hclog v0.11.0 // indirect
	github.com/hashicorp/go-immutable-radix v1.3.1 // indirect
	github.com/hashicorp/go-msgpack v0.5.5 // indirect
	github.com/hashicorp/golang-lru v0.5.4 // indirect
	github.com/mattn/go-colorable v0.1.13 // indirect
	github.com/mattn/go-isatty v0.0.17 // indirect
)
