package notify

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// localBox is the box of this machine. Its file exists only while it holds something.
type localBox struct {
	outbox.Box
	// Look is when the shared box needs the next look; zero if nothing is known to wait there.
	Look time.Time `json:"look,omitzero"`
}

// local changes this machine's box. change may be called more than once, and is called with o.mu held. If the file cannot
// be written, the process goes on with an empty box in memory: what it sent from the file would be sent again and again.
func (o *Outbox) local(change func(*localBox)) {
	o.mu.Lock()
	var err error
	if o.memory == nil && o.File != "" {
		err = updateFile(o.File, func(b *localBox) {
			change(b)
			b.Trim(o.Now())
		})
	}
	if o.memory == nil && (err != nil || o.File == "") {
		o.memory = &localBox{}
	}
	if o.memory != nil {
		change(o.memory)
	}
	o.mu.Unlock()
	if err != nil {
		o.unstored.Store(&err)
	}
}

func (o *Outbox) read() localBox {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.memory != nil {
		return localBox{o.memory.Clone(), o.memory.Look}
	}
	b, _ := readFile(o.File) // Flush reports a file that cannot be read
	return b
}

// readFile takes a damaged file for an empty one, so that it does not keep later messages from being stored.
func readFile(file string) (localBox, error) {
	var b localBox
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return b, err
	}
	if json.Unmarshal(text, &b) != nil {
		b = localBox{}
	}
	return b, nil
}

var emptyBox = []byte("{}")

func updateFile(file string, change func(*localBox)) (err error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	lock := flock.New(filepath.Join(filepath.Dir(file), "lock"), flock.SetPermissions(0o600))
	if err := lock.Lock(); err != nil { // its holders only read and write a small file
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	b, err := readFile(file)
	if err != nil {
		return err
	}
	before, unreadable := json.Marshal(b)
	change(&b)
	after, err := json.Marshal(b)
	switch {
	case err != nil || unreadable != nil || bytes.Equal(before, after):
		return errors.Join(err, unreadable)
	case bytes.Equal(after, emptyBox):
		return os.Remove(file)
	}
	return safefile.WriteFile(file, after, 0o600)
}
