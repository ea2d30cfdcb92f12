package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"strconv"
	"strings"
)

// This file stores the results of a Lua script's calls, and reads them back for a resume. There are two places:
//
//   - The journal gets an Entry for each result. It is copied to the nodes, so it must not have confidential or large values.
//   - The private file on the controller (in cfg.Files) gets those values, and Entry.File then names that file. Each line is a
//     JSON object that maps Entry.Scope (the script's step) and Entry.Key (the call in that step) to the value.

// pendingEntry is an entry that is written to the journal with the next change, or at the end of its step.
type pendingEntry struct {
	Entry
	// private says that the value may be confidential, and stays on the controller.
	private bool
	// privateChecksum is the checksum of a secret answer. It stays on the controller.
	privateChecksum string
	// mayBeCondition says that the entry is a read whose answer may decide whether the script runs a command. A fixed query or a
	// sleep does not count.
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
	privateValues := map[string]string{}
	for _, e := range entries {
		batch.Entries = append(batch.Entries, l.movePrivateValues(e, privateValues))
		mayChangeHosts := e.Kind == ChangeBegun || e.Kind == ScriptUndoAdded
		l.mayHaveChanged = l.mayHaveChanged || mayChangeHosts
	}
	if len(privateValues) > 0 && l.cfg.Files != nil {
		data, _ := json.Marshal(privateValues) //nolint:errchkjson // only strings
		if err := l.cfg.Files.AppendOutputs(l.privateFile, append(data, '\n')); err != nil {
			l.warnOnce("the data that the script has read cannot be saved, so a resumed run would read the data again: " + err.Error())
		}
	}
	return l.cfg.Write(ctx, batch)
}

// keepClockReadings remembers the times that the script has read during the plan, because the run must get the same times.
func (l *Log) keepClockReadings(entries []pendingEntry) {
	for _, e := range entries {
		if e.Kind == Clock {
			l.timesForRun = append(l.timesForRun, e.Entry)
		}
	}
}

// beginBatch starts the next write to the journal. It adds what a resume needs to repeat the script exactly, unless that is
// already written: the seed of the random numbers, the plan's clock readings, and the order of parallel items. Call it with mu
// held.
func (l *Log) beginBatch() (batch Batch) {
	if !l.seedWritten {
		l.seedWritten = true
		batch.Entries = append(batch.Entries, Entry{Kind: Seed, Value: strconv.FormatUint(l.cfg.Seed, 10)})
		batch.Entries = append(batch.Entries, l.cfg.Planned...) // the entries from keepClockReadings
	}
	if len(l.parallelOrder) > 0 {
		batch.Entries = append(batch.Entries, Entry{Kind: ParallelOrder, Value: strings.Join(l.parallelOrder, " ")})
		l.parallelOrder = nil
	}
	return batch
}

// movePrivateValues splits an entry: it adds the parts for the private file to privateValues, and returns the part for the
// journal.
func (l *Log) movePrivateValues(e pendingEntry, privateValues map[string]string) Entry {
	// The result of a step always stays in the journal, because Scope.Result does not read the private file.
	staysOnController := (e.private || len(e.Value) > maxInline) && e.Kind != StepResult
	if e.Value != "" && staysOnController {
		privateValues[e.Scope+"\n"+e.Key] = e.Value
		e.Value = ""
		e.File = l.privateFile
	}
	if e.privateChecksum != "" {
		privateValues[e.Scope+"\n"+e.Key+checksumSuffix] = e.privateChecksum
		e.File = l.privateFile
	}
	if e.On != "" && l.IsSecret(string(e.On)) {
		e.On = Anything // On is what the call works on, such as a file's path. Replace it with the wildcard.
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
			_ = json.Unmarshal(line, &values) // Each line adds to the map. A line that a crash has cut off adds nothing.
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
