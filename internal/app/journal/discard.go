package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/pxrun/pxrun/internal/base/safefile"
)

// restorePoint is the state of a run before a resume opened it.
type restorePoint struct {
	meta Meta
	size int64
	// outputs has the earlier content of each file that the resume has written; nil for a new file.
	outputs map[string][]byte
}

// DiscardAttempt makes Close restore the run as it was before this resume. Only the host logs keep the attempt's reads.
// It has no effect once the attempt has announced a change or has written its record to the nodes.
func (r *Run) DiscardAttempt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.discarded = true
}

func (r *Run) isDiscarded() bool {
	return r.discarded && r.before != nil && r.before.meta.Generation == r.meta.Generation
}

// backUpOutputs keeps the content of a file that is about to be written.
func (r *Run) backUpOutputs(file string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.before == nil {
		return nil
	}
	if _, kept := r.before.outputs[file]; kept {
		return nil
	}
	data, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("journal: %w", err)
	}
	r.before.outputs[file] = data
	return nil
}

// restoreAndClose ends a discarded attempt.
func (r *Run) restoreAndClose() (err error) {
	for file, data := range r.before.outputs {
		if data == nil {
			err = errors.Join(err, os.RemoveAll(file))
		} else {
			err = errors.Join(err, safefile.WriteFile(file, data, 0o600))
		}
	}
	r.meta = r.before.meta
	err = errors.Join(err, r.file.Truncate(r.before.size), r.file.Sync(), r.file.Close(), r.saveMeta())
	if err != nil {
		err = fmt.Errorf("journal: restore run %s: %w", r.id, err)
	}
	return errors.Join(err, r.hosts.close(), r.lock.Close())
}
