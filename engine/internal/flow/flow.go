// Package flow decides which tasks of a block with rescue or always run on a host, from the failures before them (ADR 130).
//
// The sections of a block work like try, catch and finally. After a failure in the body, the host skips the rest of the
// body, and runs the rescue section and then the always section. Blocks can be nested. The entry point is Decide.
package flow

import "slices"

// Section is a part of a block.
type Section int

// The sections, in the order in which they run.
const (
	Body Section = iota
	Rescue
	Always
)

// Block is a runbook's block of tasks. Blocks are compared by pointer.
type Block struct {
	Name string
	// Rescues says that the run includes a task of its rescue section.
	Rescues bool
}

// Frame is one section of one block.
type Frame struct {
	Block   *Block
	Section Section
}

// Place lists the sections that enclose a task, the outermost first.
type Place []Frame

// Outermost returns the outermost block around the task, or nil if there is none.
func (p Place) Outermost() *Block {
	if len(p) == 0 {
		return nil
	}
	return p[0].Block
}

// Rescuer is the block that rescues a failure at p, or nil.
func (p Place) Rescuer() *Block {
	for _, f := range slices.Backward(p) {
		if f.Section == Body && f.Block.Rescues {
			return f.Block
		}
	}
	return nil
}

// RescueOf is the innermost block whose rescue section contains p, or nil.
func (p Place) RescueOf() *Block {
	for _, f := range slices.Backward(p) {
		if f.Section == Rescue {
			return f.Block
		}
	}
	return nil
}

// After gives the section of p in the innermost block that also contains the earlier place. It reports whether that is a later
// section: for p in the rescue section and earlier in the body, it returns (Rescue, true).
func (p Place) After(earlier Place) (Section, bool) {
	depth := p.sharedDepth(earlier)
	if depth < 0 {
		return Body, false
	}
	return p[depth].Section, p[depth].Section > earlier[depth].Section
}

// sharedDepth is the index of the innermost block that contains both places, or -1.
func (p Place) sharedDepth(other Place) int {
	depth := 0
	for depth < min(len(p), len(other)) && p[depth].Block == other[depth].Block {
		depth++
	}
	return depth - 1
}

// Failure is a task that has failed on a host.
type Failure struct {
	Place Place
	// Rescuer is the block whose rescue section handles the failure, which thus ends there. It is nil if no block does so.
	Rescuer *Block
}

// Bypasses reports whether the host skips a later task at p because of the failure. The innermost block around both tasks decides.
// The result is false if there is no such block, or if a block nested in it has already rescued the failure.
func (f Failure) Bypasses(p Place) bool {
	depth := p.sharedDepth(f.Place)
	rescuedByInnerBlock := slices.ContainsFunc(f.Place[depth+1:], func(inner Frame) bool { return inner.Block == f.Rescuer })
	if depth < 0 || rescuedByInnerBlock {
		return false
	}
	section, follows := p.After(f.Place)
	if !follows { // the rest of the section that has failed
		return true
	}
	// An always section runs after any failure, but a rescue section only if the failure ends at its block.
	return section == Rescue && p[depth].Block != f.Rescuer
}

// Verdict says whether a task runs on a host.
type Verdict int

// The verdicts.
const (
	Runs Verdict = iota
	// Bypassed is a task that the host skips after a failure.
	Bypassed
	// Unneeded is a task of a rescue section whose block has not failed.
	Unneeded
)

// Decide judges a task at p, given the failures before it on its host.
func Decide(p Place, failures []Failure) Verdict {
	if slices.ContainsFunc(failures, func(f Failure) bool { return f.Bypasses(p) }) {
		return Bypassed
	}
	if !IsNeeded(p, failures) {
		return Unneeded
	}
	return Runs
}

// IsNeeded reports whether each rescue section around p has a failure to rescue.
func IsNeeded(p Place, failures []Failure) bool {
	for _, frame := range p {
		endsHere := func(f Failure) bool { return f.Rescuer == frame.Block }
		if frame.Section == Rescue && !slices.ContainsFunc(failures, endsHere) {
			return false
		}
	}
	return true
}
