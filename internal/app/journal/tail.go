package journal

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/engine/event"
)

// Tail is the part of a journal after an offset.
type Tail struct {
	// Info was read before the events: unless it says Running, they are the last that the run's process wrote.
	Info
	Events []event.Event
	// Next is the offset to continue from. A line that is still being written lies after it.
	Next int64
	// Damaged counts the lines that were skipped.
	Damaged int
}

// Tail reads the events from a byte offset on, which is 0 or an earlier Next. Damaged lines are skipped. A journal only grows, except that
// Import replaces the copy of another controller's: see After.
func (s *Store) Tail(id string, offset int64) (Tail, error) {
	info, err := s.Info(id)
	if err != nil {
		return Tail{}, err
	}
	t := Tail{Info: info, Next: offset}
	f, err := os.Open(filepath.Join(s.Folder(id), "journal.jsonl"))
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return t, fmt.Errorf("journal: %w", err)
	}
	defer func() { _ = f.Close() }()
	rest := io.NewSectionReader(f, offset, math.MaxInt64-offset)
	for lines := bufio.NewReader(rest); ; {
		line, _, err := readLine(lines)
		if errors.Is(err, io.EOF) {
			return t, nil
		}
		if err != nil {
			return t, fmt.Errorf("journal: run %s: %w", id, err)
		}
		read, _ := rest.Seek(0, io.SeekCurrent) // only asks for the position
		t.Next = offset + read - int64(lines.Buffered())
		var e event.Event
		if json.Unmarshal(line, &e) == nil {
			t.Events = append(t.Events, e)
		} else if len(bytes.TrimSpace(line)) > 0 {
			t.Damaged++
		}
	}
}

// Folder is where the files of a run are.
func (s *Store) Folder(id string) string { return s.holding(id).folder(id) }

// After gives the events of a whole journal that follow seen. If seen is not among them, it gives those of the run's latest process.
func After(events []event.Event, seen event.Event) []event.Event {
	latest := 0
	for i, e := range events {
		if e.Seq == seen.Seq && e.Time.Equal(seen.Time) {
			return events[i+1:]
		}
		if _, starts := e.Body.(event.RunStarted); starts {
			latest = i
		}
	}
	return events[latest:]
}
