"""Runs an unchanged Maelstrom program in lock-step with the simulator.

- `program` installs the other modules, and runs the program as `__main__`.
- `fork_server` lets many nodes share one start of the interpreter.
- `link` speaks the lock-step protocol.
- `scheduler` has the time, and runs one thread at a time with the help of `batons`.
- `pipes` simulates file descriptors. `files` and `readiness` put file objects and `select` on them.
- `threads`, `thread_local`, `clocks`, `entropy`, `signals` and `host` replace built-in functions.
- `imports` patches a standard module when the program imports it. Only then are `queues`,
  `selector`, `sockets`, `semaphores`, `event_loop` and `executor` loaded, for a short start.

For the same reason, no module imports `typing` at run time.
"""
