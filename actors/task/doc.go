// Package task supervises the blocking background work of a node. Actors must not block, so each Task runs on
// goroutines, and has an actor that starts it, cancels it, and fails when it fails. A run is one call of Task.Run,
// together with all goroutines that it starts through its Env.
//
// The Runner is shared by all tasks of a process. It keeps the runs and the recent failures, which must outlive the
// restarts of the actors.
//
// # States
//
//	backing off ──▶ awaiting the previous run ──▶ running ──▶ finished
//	     ▲                                           │
//	     └────────────────── failed ◀────────────────┘
//
// A run fails if it returns an error before it was cancelled, or if one of its goroutines panics. Its context is then
// cancelled, and the actor restarts. The backoff is zero at first. It then doubles with each failure within five
// minutes, from 100 ms up to 30 s. A run that returns nil is finished, and its actor stays idle.
//
// # Messages
//
// The actor of a task exchanges no messages with other actors. It receives:
//
//   - Started, which begins the backoff, and its own timer startRun, which starts the run.
//   - runFailed from the run, on which it records the failure and fails itself.
//   - Restarting and Stopping, on which it cancels the run.
//
// Runner.Parent returns an actor that only spawns one child for each task. Other actors use Runner.Spawn.
//
// # Invariants
//
//   - Two runs of one task never overlap. The next one starts only when all goroutines of the previous one have
//     returned, even if the actor was stopped and spawned again in between.
//   - A failure never escalates to the parent actor. Three failures within five minutes raise a warning, and so does a
//     run that has not ended a minute after it was cancelled.
//   - Only a Vital task halts the node, after eight failures within five minutes.
//
// # Restart
//
// A restart loses whatever the run had in memory, and calls Task.Run again. A task must therefore be able to continue
// from durable state. The count of failures survives restarts of the actor, and is cleared when the actor is stopped.
//
// # Where to start
//
// Read task.go (the actor), then runner.go. docs/howto/task.md shows how to add a task.
package task
