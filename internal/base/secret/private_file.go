package secret

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// IsPrivateMode reports whether a mode keeps other users from reading a file, or from entering a directory.
func IsPrivateMode(mode fs.FileMode) bool {
	if mode.IsDir() {
		return mode&0o001 == 0
	}
	return mode&0o004 == 0
}

// IsPrivateFile is IsPrivateMode for a local path, and for the folders between the path and a runbook's file. Other folders do not
// count, because most sites are in a home directory.
func IsPrivateFile(path, runbook string) bool {
	info, err := os.Stat(path)
	if err != nil || IsPrivateMode(info.Mode()) {
		return err == nil
	}
	folder, err := filepath.Rel(filepath.Dir(runbook), filepath.Dir(path))
	return err == nil && folder != "." && filepath.IsLocal(folder) && IsPrivateFile(filepath.Dir(path), runbook)
}

// HasPrivateMode reports whether other users cannot read a runbook's file. If so, as after a checkout with the umask 077, the
// modes of its other files say nothing about their content.
func HasPrivateMode(runbook string) bool { return IsPrivateFile(runbook, runbook) }

type privateText struct{ path, text string }

// AddPrivateFile learns a text that an expression has read from a private file. Its lines are masked as derived values are.
// It does nothing on a nil Redactor.
func (r *Redactor) AddPrivateFile(path, text string) {
	if text = strings.TrimSpace(text); r == nil || !distinctive(text) {
		return
	}
	eachLine(text, r.addDerived)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.privateTexts = lists.AppendNew(r.privateTexts, privateText{path, text})
}

// PrivateFileIn returns the path of a private file whose whole text is in content, or "".
func (r *Redactor) PrivateFileIn(content string) string {
	if r == nil {
		return ""
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, private := range r.privateTexts {
		if strings.Contains(content, private.text) {
			return private.path
		}
	}
	return ""
}
