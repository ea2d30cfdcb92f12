package replay

import (
	"slices"
	"strings"
)

// Before a Lua runbook is resumed, a review (see ReviewPast) must know what the script would do, for example if one
// read returned another value. It finds out with dry runs. A dry run executes
// the script with recorded or substituted results, changes nothing, and lists the calls that the script makes.
//
// This file has the data of dry runs, and compares their outcomes. An address identifies a call in all of them.

// DryRunFunc runs the script in the scope of a dry run, and returns the error that ended the script.
type DryRunFunc func(*Scope) error

// Answer is the result of a read.
type Answer struct {
	// Value is the stored form, and Text the form for people.
	Value, Text    string
	Failed, Secret bool
	// DoNotRecord keeps the answer out of the record that is made when a run stops, as for an unreachable host.
	DoNotRecord bool
	// These variants of Value have each string replaced, or made longer. A dry run with one of them shows which later calls
	// depend on the text.
	WithOtherText, WithLongerText string
	// SingleString is the answer if it is a single string, and otherwise "".
	SingleString string
	// ChecksumText is the text from which a checksum is made. Only an answer that was just read from the host has it.
	ChecksumText string
}

// The answers for a call that declares a state, such as the content of a file.
const (
	InEffect    = "in effect"
	NotInEffect = "not in effect"
)

// Description has the facts about a call that the journal lacks.
type Description struct {
	// Function is the name of the Lua function. Label and Host describe the call in the plan of a resume.
	Function, Label, Host string
	// Machine is the host or guest that the call works on. Reads is what it reads, such as a file, or "" for a change.
	Machine, Reads Subject
	// Arguments are the texts from which the digest of the call is made.
	Arguments []string
	// fileWrite identifies the write of a file by its hosts and path, regardless of the content.
	fileWrite address
	// FirstAnswer is the recorded result.
	FirstAnswer Answer
	// IsCommand is true for a command, and Unchecked if its exit status raises no error. HasOutput means that it printed text.
	IsCommand, Unchecked, HasOutput bool
	// Cached says that the answer comes from a cache, which shows a change only after cacheAge.
	Cached bool
	// Volatile says that the answer contains the time or random numbers.
	Volatile bool
	// ResultIfSuccess is the recorded result with the exit status 0; "" unless the command had another status. For a missing
	// file, it is the result for an empty file. A dry run with it shows whether the bad result stopped the script.
	ResultIfSuccess string
}

func (d Description) writesFile() bool { return d.fileWrite.key != "" }

// fileID is equal for all writes to the same path on the same hosts.
func (d Description) fileID() string { return d.fileWrite.digest() }

// findings is shared by all dry runs of one review. Only one dry run is active at a time, and the mutex of its log
// guards the fields.
type findings struct {
	// descriptions has each call that any dry run has reached.
	descriptions map[address]Description
	// outputUsed has the replayed commands whose output the script has read.
	outputUsed map[address]bool
	// hostAnswers has the answers of the hosts, by the digest of the call. Each host is asked once.
	hostAnswers map[string]Answer
	// sourceDigests has, by the same keys, a digest of each task's arguments and source files, such as templates.
	sourceDigests map[string]string
	// adjustedAnswers has present answers from which the run's own changes were removed, such as its shutdown of a guest.
	adjustedAnswers map[address]Answer
	// needsAnswer has the recorded calls whose present answers are needed.
	needsAnswer map[address]bool
}

// visit is one call in a dry run.
type visit struct {
	address
	replayed        bool // the call returned its recorded result
	wouldChange     bool
	inCompletedStep bool // the call is inside a step that an earlier process has completed
	// record is the recorded call whose result was returned, if the call was replayed.
	record *pastCall
}

// dryRun holds the settings and the results of one dry run.
type dryRun struct {
	*findings
	// replaysAll replays every recorded call, including failures. endsWithRecord also ends the script after the last recorded call.
	replaysAll, endsWithRecord bool

	// visits has the calls in their order, and reached has the same calls by address.
	visits  []*visit
	reached map[address]*visit
	// divergedSteps has the completed steps that now make other calls.
	divergedSteps []string
	repeats       map[string]int // counts the reads that were not replayed, by digest
	err           error
	// hitScriptBug says that the script has ended with a Lua runtime error.
	hitScriptBug bool
}

// isStateVerdict reports whether an answer only says whether a declared state is in effect, and so has no data from a host.
func isStateVerdict(value string) bool { return value == InEffect || value == NotInEffect }

// plannedChanges lists the changes that the dry run would make, in an order that does not depend on the timing of
// parallel items.
func (dry *dryRun) plannedChanges() (changes []address) {
	for _, v := range dry.visits {
		if v.wouldChange && dry.descriptions[v.address].Machine != Notification {
			changes = append(changes, v.address)
		}
	}
	slices.SortStableFunc(changes, func(a, b address) int { return strings.Compare(a.scope, b.scope) })
	return changes
}

func (dry *dryRun) visitsByScope() []*visit {
	return slices.SortedStableFunc(slices.Values(dry.visits), func(a, b *visit) int { return strings.Compare(a.scope, b.scope) })
}

func (dry *dryRun) reusesResultOf(c *pastCall) bool {
	v := dry.reached[c.address()]
	return v != nil && v.replayed
}

func (dry *dryRun) reaches(c *pastCall) bool { return dry.reached[c.address()] != nil }

func (dry *dryRun) failed() bool { return dry.err != nil }

// getsFurther reports whether this dry run passes the point at which the other one failed.
func (dry *dryRun) getsFurther(other *dryRun) bool {
	if !other.failed() {
		return false
	}
	if !dry.failed() {
		return true
	}
	doesMore := len(dry.visits) > len(other.visits) && len(dry.plannedChanges()) > len(other.plannedChanges())
	if !doesMore {
		return false
	}
	last := dry.visits[len(dry.visits)-1] // a detour that ends at the same check is no progress
	return other.reached[last.address] == nil
}
