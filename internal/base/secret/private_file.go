package secret

import (
	"io/fs"
	"os"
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

// IsPrivateFile is IsPrivateMode for a local path. The directories above it do not count, because most sites are in a home directory.
func IsPrivateFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && IsPrivateMode(info.Mode())
}

type privateText struct{ path, text string }

// AddPrivateFile notes a text that an expression has read from a file, if that file is private. The text is not masked, because
// its fields may be names that the plan must show. It does nothing on a nil Redactor.
func (r *Redactor) AddPrivateFile(path, text string) {
	if text = strings.TrimSpace(text); r == nil || !distinctive(text) || !IsPrivateFile(path) {
		return
	}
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
