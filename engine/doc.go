// Package engine plans and performs the steps of a runbook: order, batches, rolling, retries, locks, journal, undo,
// events. It knows no HCL, no SSH and no terminal. Modules read and change Proxmox VE, but the engine has rules of its
// own for clusters: offline nodes, drains, guests, the rollback of an upgrade (which treats Ceph specially), and recovery.
//
// An Engine is for one run. Plan connects to all hosts at once, fetches what the tasks are going to read in one round
// trip for each host, and asks every module what it would change. Apply goes through the same tasks again: each is
// planned anew right before it acts, may do only what the plan announced, writes every change down before it makes it,
// and has held only if a further plan finds nothing left to do.
//
// Read engine.go first, then book.go, which defines two types that most files use: a book is a runbook prepared for one
// run, and a node is one of its tasks, not a Proxmox VE node. planning.go and plan_host.go create the plan. apply.go
// executes it, and attempt.go lists the phases of each task. rolling.go runs rolling blocks, and target.go is what a module
// sees of the engine. Larger features share a file prefix: start with blocks.go, followups.go, resume.go, saved.go or undo.go.
//
// A call is a task evaluated for one host and for_each item. In a resume, a read is a read-only call, its answer is its
// output, and a position is the number of an event in the journal (0 is never).
package engine
