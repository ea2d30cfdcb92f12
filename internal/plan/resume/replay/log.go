package replay

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// This file has the state of one pass. A later pass recognises a call by its address: its scope, such as the step that makes it,
// and a key. The key "ab12#2" stands for the scope's second call whose function and arguments have the digest ab12.
//
// Results are stored in two places:
//
//   - The journal gets an Entry for each result. It is copied to the nodes, so it must not have confidential or large values.
//   - The private file on the controller (in cfg.Files) gets those values, and Entry.File then names that file. Each line is a
//     JSON object that maps Entry.Scope (the script's step) and Entry.Key (the call in that step) to the value.

// Files keeps data on the controller.
type Files interface {
	AppendOutputs(key string, data []byte) error
	// LoadOutputs reports false if nothing is stored under the key.
	LoadOutputs(key string) ([]byte, bool)
}

// Config holds the inputs and callbacks of a Log.
type Config struct {
	// Sleep waits on the clock of the run. Only RecordAnswers uses it.
	Sleep func(context.Context, time.Duration) error
	// Past has the entries of the run's earlier processes. Edited says that the script or its inputs have changed since.
	Past   []Entry
	Edited bool
	// SiteEdited says that the site's files have changed, which may define the runbooks that the script calls.
	SiteEdited bool
	// Booted has the new boot ID of each host that has booted unexpectedly since the run's last command there.
	Booted map[string]string
	// HasCompletedSteps says that an earlier process has completed a step. Past lacks the steps of the oldest releases.
	HasCompletedSteps bool
	// Attended says that a person has started the resume, and can answer a question.
	Attended bool
	// From is the step of --from, and Postponed are the hosts outside resume --limit.
	From      string
	Postponed []string
	// Review has the decisions of a resume.
	Review Review
	// Planned are the clock readings of the approved plan.
	Planned []Entry
	// Seed seeds the script's random numbers, unless Past has one.
	Seed uint64
	// Write adds to the journal. It is nil in a plan, which records nothing.
	Write func(context.Context, Batch) error
	// Files keeps the results that may be confidential on the controller. It may be nil.
	Files Files
	// Redact masks the known secrets.
	Redact func(string) string
	// Warn tells the user of a call that cannot be replayed.
	Warn func(text string)
	// Skip is called for each task of a replayed call, so that later tasks keep their names, such as "file-2".
	Skip func(task string)
}

// Log records the results of a Lua script's calls during one execution ("pass") of the script, and holds what earlier
// processes of the run have recorded. A resume uses those results instead of repeating the calls. Entries go to the
// journal, except for confidential or large values, which stay in Files. A Log is safe for concurrent use.
type Log struct {
	cfg           Config
	past          *past
	dryRun        *dryRun            // nil unless the pass only predicts a resume
	approvedTimes map[address]string // the values of Config.Planned
	// privateFile is the key in Files to which this pass appends: one JSON object on each line.
	privateFile string

	mu sync.Mutex
	// callCounts counts the calls so far, by scope and digest.
	callCounts map[address]int
	// loadedFiles caches the values that were loaded from Files.
	loadedFiles map[string]map[string]string
	warned      map[string]bool
	// seedWritten says that the journal has the seed.
	seedWritten bool
	// mayHaveChanged says that this pass has begun a change or registered an undo.
	mayHaveChanged bool
	// replayedFailures are the places in the script (FILE:LINE) of the calls whose failures were replayed.
	replayedFailures []string
	// timesForRun are a plan's clock readings up to its last change. The run must see the same times.
	timesForRun []Entry
	loops       map[address]clockLoop // the places at which a plan reads the clock
	// parallelOrder is the order in which parallel items have continued since the last write to the journal.
	parallelOrder []string
	// restartedSteps are the completed steps that this pass executes anew, because their calls no longer match the record.
	restartedSteps map[string]bool
	// claims maps each recorded command to the task and item that this pass skips because of it; see ClaimCommand.
	claims map[*pastCommand]address
}

// New makes a log, and returns the scope of the code outside all steps.
func New(cfg Config) *Scope {
	l := &Log{
		cfg: cfg, past: readPast(slices.Concat(cfg.Past, entriesIn(cfg.Review.entries))),
		approvedTimes: map[address]string{}, privateFile: "script/" + rand.Text(),
		callCounts: map[address]int{}, loadedFiles: map[string]map[string]string{}, warned: map[string]bool{},
		loops: map[address]clockLoop{}, restartedSteps: map[string]bool{}, claims: map[*pastCommand]address{},
	}
	for _, e := range cfg.Planned {
		l.approvedTimes[e.address()] = e.Value
	}
	if seed, err := strconv.ParseUint(l.past.seed, 10, 64); err == nil {
		l.cfg.Seed = seed
		l.seedWritten = true
	}
	return &Scope{Log: l}
}

// Seed is the seed of the run's random numbers.
func (l *Log) Seed() uint64 { return l.cfg.Seed }

// Readings returns a plan's clock readings. The run receives them as Config.Planned.
func (l *Log) Readings() []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.timesForRun)
}

// ReplayedFailures names the calls that had failed before the resume, and were not tried again.
func (l *Log) ReplayedFailures() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.replayedFailures)
}

// IsReopened reports whether an undo or a decision before this pass lets a completed step make new calls.
func (l *Log) IsReopened(step string) bool { return l.past.reopened[step] }

// HasBegun reports whether this pass may have changed anything.
func (l *Log) HasBegun() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mayHaveChanged
}

// OnSkip sets Config.Skip, before the script starts.
func (l *Log) OnSkip(skip func(task string)) { l.cfg.Skip = skip }

// IsSecret reports whether a text contains a known secret.
func (l *Log) IsSecret(text string) bool { return l.cfg.Redact(text) != text }

// IsRecording reports whether results are written down. A plan only replays.
func (l *Log) IsRecording() bool { return l.cfg.Write != nil }

// digest identifies texts without their secrets, so that it may be stored.
func (l *Log) digest(texts []string) string {
	sum := sha256.New()
	for _, text := range texts {
		text = l.cfg.Redact(text)
		sum.Write([]byte(strconv.Itoa(len(text)) + ":" + text))
	}
	return hex.EncodeToString(sum.Sum(nil)[:16])
}

// nextKey counts a call and returns its Entry.Key. Call it with mu held.
func (l *Log) nextKey(scope, digest string) (key string, first bool) {
	at := address{scope, digest}
	l.callCounts[at]++
	return digest + "#" + strconv.Itoa(l.callCounts[at]), l.callCounts[at] == 1
}

// Warn tells the user something about the replay, once.
func (l *Log) Warn(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.warnOnce(text)
}

// warnOnce warns, unless it has given the same warning. Call it with mu held.
func (l *Log) warnOnce(text string) {
	if !l.warned[text] && l.cfg.Warn != nil {
		l.warned[text] = true
		l.cfg.Warn(text)
	}
}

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
