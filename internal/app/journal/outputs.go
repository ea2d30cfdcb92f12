package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// outputsFolder has one file for each output of a task that later tasks use. It exists until the run has succeeded.
const outputsFolder = "outputs"

func (r *Run) outputsFile(key string) string {
	sum := sha256.Sum256([]byte(key))
	return filepath.Join(r.Dir(), outputsFolder, hex.EncodeToString(sum[:16]))
}

// SaveOutputs stores the outputs of a task for a resume, readable by their owner alone. The file is not flushed: if a power
// failure tears it, the task runs again.
func (r *Run) SaveOutputs(key string, data []byte) error {
	return r.writeOutputs(key, data, os.O_TRUNC)
}

// AppendOutputs adds data to what is stored under the key.
func (r *Run) AppendOutputs(key string, data []byte) error {
	return r.writeOutputs(key, data, os.O_APPEND)
}

func (r *Run) writeOutputs(key string, data []byte, flag int) error {
	file := r.outputsFile(key)
	if err := r.backUpOutputs(file); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}

// LoadOutputs gives what SaveOutputs has stored.
func (r *Run) LoadOutputs(key string) ([]byte, bool) {
	data, err := os.ReadFile(r.outputsFile(key))
	return data, err == nil
}

// LoadOutputs gives what SaveOutputs has stored in a run, or nil.
func (s *Store) LoadOutputs(id, key string) []byte {
	if !ValidID(id) {
		return nil
	}
	data, _ := (&Run{store: s.holding(id), id: id}).LoadOutputs(key)
	return data
}

// removeOutputs is called when nothing is left to resume.
func (r *Run) removeOutputs() error { return os.RemoveAll(filepath.Join(r.Dir(), outputsFolder)) }
