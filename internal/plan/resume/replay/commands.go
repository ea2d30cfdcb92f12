package replay

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// One call of task() can run many commands: on several hosts, or in an HCL runbook. If it fails on the third host, a resume
// retries the call, but must not repeat the command on the first two. So each successful command gets a CommandDone entry in the
// journal, with the Key "CALLKEY RANDOM". Once the whole call has finished, these entries are ignored.

// Command describes a command that has succeeded within a call.
type Command struct {
	// Task is the task's path in its HCL runbook, or the module that the script has called. Edits of the script do not alter it.
	Task string `json:"task"`
	Host string `json:"host,omitempty"`
	Item string `json:"item,omitempty"`
	// Arguments is a digest from package identity.
	Arguments string `json:"arguments"`
	// Unchanged says that its changed_when was false.
	Unchanged bool `json:"unchanged,omitempty"`
	// InRunbook says that the script has called an HCL runbook.
	InRunbook bool `json:"in_runbook,omitempty"`
	// FromFile says that another file defines the command, so that an edit does not show in the call's arguments.
	FromFile bool `json:"from_file,omitempty"`
	// MayBeNeeded says that the retry may need the command again, because its own undo may have reverted it.
	MayBeNeeded bool `json:"may_be_needed,omitempty"`
}

// pastCommand is a CommandDone entry of an unfinished call.
type pastCommand struct {
	Entry
	position int
	// undone means that an undo may have reverted the command, and surelyUndone that this is certain.
	undone, surelyUndone bool
}

// dropped returns the entry that cancels the record of the command.
func (c *pastCommand) dropped() Entry { return Entry{Kind: CommandDropped, Scope: c.Scope, Key: c.Key} }

// trackCommand applies a CommandDone or CommandDropped entry to p.commands, the successful commands of each unfinished call.
func (p *past) trackCommand(position int, e Entry) {
	key, _, _ := strings.Cut(e.Key, " ")
	call := address{e.Scope, key}
	switch {
	case e.Kind == CommandDropped:
		p.commands[call] = slices.DeleteFunc(p.commands[call], func(c *pastCommand) bool { return c.Key == e.Key })
		if c := p.calls[call]; c != nil && e.Command != nil {
			if c.hostsToStartOver == nil {
				c.hostsToStartOver = map[string]resume.Reason{}
			}
			c.hostsToStartOver[e.Command.Host] = resume.Reason(e.Value)
		}
	case e.Command == nil: // a damaged entry
	default:
		p.commands[call] = append(p.commands[call], &pastCommand{Entry: e, position: position})
	}
}

// markCommandsUndone notes that an undo may have reverted the commands that were recorded after the position from.
func (p *past) markCommandsUndone(from int, surely bool) {
	for _, commands := range p.commands {
		for _, c := range commands {
			if c.position > from {
				c.undone = true
				c.surelyUndone = c.surelyUndone || surely
			}
		}
	}
}

// RecordCommand writes a successful command and its outputs to the journal. The caller passes "" for outputs that a resume
// would need, but that must not be stored.
func (c *Call) RecordCommand(ctx context.Context, command Command, outputs string) error {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	// Write the reads that led to the call too (see holdBackConditions). If a resume repeated them, they could show this
	// command's effect, and the script might then omit the call although other hosts still need it.
	entries := slices.Concat(c.conditions, []pendingEntry{c.commandEntry(command, outputs)})
	c.conditions = nil
	return c.scope.write(ctx, entries)
}

func (c *Call) commandEntry(command Command, outputs string) pendingEntry {
	e := Entry{Kind: CommandDone, Scope: c.scope.name, Key: c.key + " " + rand.Text(), Value: outputs, Command: &command}
	return pendingEntry{Entry: e}
}

// ClaimCommand returns a recorded command that matches, with its outputs, or nil. It reserves the record for claimant, a task
// and item within the call, so that one record cannot make a resume skip two equal commands.
//
// The search covers the records of c (own is true), and those of calls that the script no longer makes, because an edit such as
// the removal of the failed host makes a call look new. A record that is found in such a call is moved to c.
func (c *Call) ClaimCommand(ctx context.Context, claimant string, matches func(old Command, own bool) bool) (_ *Command, outputs string) {
	s := c.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	here, claim := address{s.name, c.key}, address{s.name, c.key + " " + claimant}
	for _, call := range append([]address{here}, s.cfg.Review.abandoned...) {
		for _, old := range s.past.commands[call] {
			holder, isClaimed := s.claims[old]
			if (isClaimed && holder != claim) || !matches(*old.Command, call == here) {
				continue
			}
			s.claims[old] = claim
			outputs = s.valueOf(old.Entry)
			if !isClaimed && call != here {
				moved := c.commandEntry(*old.Command, outputs)
				_ = s.write(ctx, []pendingEntry{moved, {Entry: old.dropped()}}) // after an error, the old entry still counts
			}
			return old.Command, outputs
		}
	}
	return nil, ""
}
