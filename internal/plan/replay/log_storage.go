package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"strconv"
	"strings"
)

// This file stores the results of a Lua script's calls, and reads them back for a resume. Every entry goes to the
// journal, which is copied to the nodes. A confidential or large value must not go there. It is appended to a file on the
// controller instead, and its entry only names that file. Each line of the file is a JSON object of such values.

// pendingEntry is an entry that is written to the journal with the next change, or at the end of its step.
type pendingEntry struct {
	Entry
	// private says that the value may be confidential, and stays on the controller.
	private bool
	// privateChecksum is the checksum of a secret answer. It stays on the controller.
	privateChecksum string
	// mayBeCondition says that the entry is a read that may decide whether a command runs: not a fixed query or a sleep.
	mayBeCondition bool
}

// maxInline is the largest value in the journal, in bytes.
const maxInline = 64 << 10

// write adds entries to the journal. Call it with mu held.
func (l *Log) write(ctx context.Context, entries []pendingEntry) error {
	if len(entries) == 0 {
		return nil
	}
	if isPlan := !l.IsRecording(); isPlan {
		l.keepClockReadings(entries)
		return nil
	}
	batch := l.beginBatch()
	private := map[string]string{}
	for _, e := range entries {
		batch.Entries = append(batch.Entries, l.movePrivateValues(e, private))
		mayChangeHosts := e.Kind == ChangeBegun || e.Kind == ScriptUndoAdded
		l.mayHaveChanged = l.mayHaveChanged || mayChangeHosts
	}
	if len(private) > 0 && l.cfg.Files != nil {
		data, _ := json.Marshal(private) //nolint:errchkjson // only strings
		if err := l.cfg.Files.AppendOutputs(l.privateFile, append(data, '\n')); err != nil {
			l.warnOnce("the data that the script has read cannot be saved, so a resumed run would read the data again: " + err.Error())
		}
	}
	return l.cfg.Write(ctx, batch)
}

// keepClockReadings keeps the only entries that a plan passes on to its run, which must see the same times.
func (l *Log) keepClockReadings(entries []pendingEntry) {
	for _, e := range entries {
		if e.Kind == Clock {
			l.timesForRun = append(l.timesForRun, e.Entry)
		}
	}
}

// beginBatch returns a batch with the facts about the whole pass that the journal still lacks: the seed, the clock
// readings of the plan, and the order in which parallel items ran. Call it with mu held.
func (l *Log) beginBatch() (batch Batch) {
	if !l.seedWritten {
		l.seedWritten = true
		batch.Entries = append(batch.Entries, Entry{Kind: Seed, Value: strconv.FormatUint(l.cfg.Seed, 10)})
		batch.Entries = append(batch.Entries, l.cfg.Planned...) // so that a resume has the approved times too
	}
	if len(l.parallelOrder) > 0 {
		batch.Entries = append(batch.Entries, Entry{Kind: ParallelOrder, Value: strings.Join(l.parallelOrder, " ")})
		l.parallelOrder = nil
	}
	return batch
}

// movePrivateValues adds what must stay on the controller to private, and returns the rest of the entry for the journal.
func (l *Log) movePrivateValues(e pendingEntry, private map[string]string) Entry {
	// The result of a step always stays in the journal, because Scope.Result does not look in Files.
	staysOnController := (e.private || len(e.Value) > maxInline) && e.Kind != StepResult
	if e.Value != "" && staysOnController {
		private[e.Scope+"\n"+e.Key] = e.Value
		e.Value = ""
		e.File = l.privateFile
	}
	if e.privateChecksum != "" {
		private[e.Scope+"\n"+e.Key+checksumSuffix] = e.privateChecksum
		e.File = l.privateFile
	}
	if e.On != "" && l.IsSecret(string(e.On)) {
		e.On = Anything // what the call works on, such as a file's path, would reveal the secret
	}
	return e.Entry
}

// valueOf finds the results of a call. It gives "" if this controller does not have them. Call it with mu held.
func (l *Log) valueOf(e Entry) string {
	if e.File == "" || l.cfg.Files == nil {
		return e.Value
	}
	values, loaded := l.loadedFiles[e.File]
	if !loaded {
		data, _ := l.cfg.Files.LoadOutputs(e.File)
		for line := range bytes.Lines(data) {
			_ = json.Unmarshal(line, &values) // a torn line has no values
		}
		l.loadedFiles[e.File] = values
	}
	return values[e.Scope+"\n"+e.Key]
}

// HasEntries reports whether the journal has anything that a resume could replay.
func (l *Log) HasEntries() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seedWritten // the seed of the random numbers is written with the first entry
}
