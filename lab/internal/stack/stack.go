// Package stack spares short goroutines the repeated growth of their stacks.
package stack

// depth makes the runtime choose a stack of 32 KiB, which holds a simulated shell and the program that it starts.
const depth = 16 << 10

// Reserve grows the caller's stack. Call it first in a goroutine, while there is nothing to move: the runtime otherwise
// doubles the stack in steps, and adjusts every frame at each step.
//
//go:noinline
func Reserve() {
	var room [depth]byte
	keep(room[:])
}

//go:noinline
func keep([]byte) {}
