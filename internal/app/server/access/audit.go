package access

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/time/rate"
)

// Outcome is what became of an act.
type Outcome string

const (
	// Started is recorded before an act. It stays the last word if the server dies during the act.
	Started Outcome = "started"
	Done    Outcome = "done"
	Refused Outcome = "refused"
	Failed  Outcome = "failed"
)

// Entry is a line of the audit log. The start and the outcome of an act share an ID.
type Entry struct {
	Time    time.Time `json:"time"`
	ID      string    `json:"id"`
	Act     string    `json:"act"`
	Outcome Outcome   `json:"outcome"`
	Person  Person    `json:"person,omitzero"`
	// Target is the path of the request, without its query, or the ID of a token.
	Target  string            `json:"target,omitempty"`
	Address string            `json:"address,omitempty"`
	Status  int               `json:"status,omitempty"`
	Reason  string            `json:"reason,omitempty"`
	Details map[string]string `json:"details,omitempty"`
	// Omitted counts earlier refusals of the same person, or of strangers, that have no line of their own.
	Omitted int `json:"omitted,omitempty"`
}

const (
	maxFieldLength  = 300
	refusalBurst    = 60
	refusalInterval = time.Minute
	recentBytes     = 4 << 20
	probeBytes      = 8 << 10
)

// Audit is the append-only log of acts. It opens its file for each line, so several processes can share it and it can
// be rotated by renaming.
type Audit struct {
	path      string
	appending sync.Mutex

	mu       sync.Mutex
	refusals map[string]*refusalBudget // by person; strangers share the empty name
}

type refusalBudget struct {
	limiter *rate.Limiter
	omitted int
}

// OpenAudit returns the audit log in dir, which only this user may change.
func OpenAudit(dir string) (*Audit, error) {
	if err := makeOwnDir(dir); err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}
	return &Audit{path: filepath.Join(dir, "audit.jsonl"), refusals: map[string]*refusalBudget{}}, nil
}

// Check reports whether the log can be opened for writing, and whether its disk has space for more lines.
func (a *Audit) Check() error {
	f, err := a.open()
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), probeSpace(filepath.Dir(a.path)))
}

func probeSpace(dir string) error {
	f, err := os.CreateTemp(dir, ".space-")
	if err != nil {
		return err
	}
	unlinked := os.Remove(f.Name())
	_, err = io.CopyN(f, rand.Reader, probeBytes) // zeros would need no space on ZFS
	return errors.Join(err, unlinked, f.Close())
}

// Begin records that an act is about to happen, and returns the entry to complete and pass to Record.
// If it fails, the act must not happen.
func (a *Audit) Begin(e Entry) (Entry, error) {
	e.ID, e.Outcome = ulid.Make().String(), Started
	return e, a.Record(e)
}

// Refuse records a refusal, or only counts it if there are too many: nobody can fill the disk by being refused.
func (a *Audit) Refuse(e Entry) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	budget := a.refusals[e.Person.Name]
	if budget == nil {
		budget = &refusalBudget{limiter: rate.NewLimiter(rate.Every(refusalInterval), refusalBurst)}
		a.refusals[e.Person.Name] = budget
	}
	if !budget.limiter.Allow() {
		budget.omitted++
		return nil
	}
	e.Outcome, e.Omitted, budget.omitted = Refused, budget.omitted, 0
	return a.Record(e)
}

// Flush records how many refusals have only been counted so far.
func (a *Audit) Flush() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, budget := range a.refusals {
		if budget.omitted == 0 {
			continue
		}
		if err := a.Record(Entry{Act: "request", Outcome: Refused, Person: Person{Name: name}, Omitted: budget.omitted}); err != nil {
			return err
		}
		budget.omitted = 0
	}
	return nil
}

// Record appends a line and waits until it is on disk.
func (a *Audit) Record(e Entry) error {
	e.Time = time.Now().UTC()
	if e.ID == "" {
		e.ID = ulid.Make().String()
	}
	line, err := json.Marshal(e.sanitized())
	if err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	f, err := a.open()
	if err != nil {
		return err
	}
	if err := errors.Join(a.appendLine(f, line), f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	return nil
}

// appendLine removes a partly written line again, because that line would stop programs that read the log.
func (a *Audit) appendLine(f *os.File, line []byte) error {
	a.appending.Lock()
	defer a.appending.Unlock()
	before, err := f.Stat()
	if err != nil {
		return err
	}
	if endsMidLine(f) {
		line = append([]byte{'\n'}, line...)
	}
	written, err := f.Write(append(line, '\n'))
	if err == nil {
		return nil
	}
	after, unknown := f.Stat()
	if unknown != nil || after.Size() != before.Size()+int64(written) { // another process has appended a line
		return err
	}
	return errors.Join(err, f.Truncate(before.Size()))
}

// Recent returns the last word on each of up to limit acts, newest first, from the last 4 MiB of the log.
func (a *Audit) Recent(limit int) ([]Entry, error) {
	f, err := a.open()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}
	tail := make([]byte, min(info.Size(), recentBytes))
	if _, err := f.ReadAt(tail, info.Size()-int64(len(tail))); err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}
	entries, seen := []Entry{}, map[string]bool{}
	for _, line := range slices.Backward(bytes.Split(tail, []byte{'\n'})) {
		if len(entries) >= limit {
			break
		}
		// The first line may be partial, and so may one that a crash has cut short.
		var e Entry
		if json.Unmarshal(line, &e) == nil && !seen[e.ID] {
			seen[e.ID] = true
			entries = append(entries, e)
		}
	}
	return entries, nil
}

func (a *Audit) open() (*os.File, error) {
	f, err := os.OpenFile(a.path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}
	return f, nil
}

func endsMidLine(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return false
	}
	var last [1]byte
	_, err = f.ReadAt(last[:], info.Size()-1)
	return err == nil && last[0] != '\n'
}

// sanitized limits the fields that a sender can influence.
func (e Entry) sanitized() Entry {
	details := make(map[string]string, len(e.Details))
	for key, value := range e.Details {
		details[key] = sanitize(value)
	}
	e.Target, e.Reason, e.Details = sanitize(e.Target), sanitize(e.Reason), details
	return e
}

// sanitize cuts a text that is too long, and one that has a token in it by mistake.
func sanitize(text string) string {
	if before, _, found := strings.Cut(text, tokenPrefix); found {
		text = before + tokenPrefix + "…"
	}
	if len(text) > maxFieldLength {
		text = strings.ToValidUTF8(text[:maxFieldLength], "") + "…"
	}
	return text
}
