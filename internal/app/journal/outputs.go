package journal

import (
	"crypto/sha256"
	"encoding/hex"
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
	file := r.outputsFile(key)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	if err := os.WriteFile(file, data, 0o600); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return nil
}

// LoadOutputs gives what SaveOutputs has stored.
func (r *Run) LoadOutputs(key string) ([]byte, bool) {
	data, err := os.ReadFile(r.outputsFile(key))
	return data, err == nil
}

// removeOutputs is called when nothing is left to resume.
func (r *Run) removeOutputs() error { return os.RemoveAll(filepath.Join(r.Dir(), outputsFolder)) }
