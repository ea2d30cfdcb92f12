package readings

import (
	"errors"
	"io"
	"os"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// logValue matches the value of an attribute in slog's text format, with its equals sign.
var logValue = lazy.Compile(`=(?:"(?:[^"\\\n]|\\.)*"|\S+)`)

// LogFile is the file of --log. A credential may occur in a name before a later answer shows it to be a credential, so
// Close masks the new lines once more.
type LogFile struct {
	*os.File
	// Found has the credentials that Log has found so far.
	Found secret.Redactor
	// start is the size of the file when it was opened.
	start int64
}

// OpenLogFile opens a log for appending.
func OpenLogFile(path string) (*LogFile, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	start, _ := file.Seek(0, io.SeekEnd) // a pipe has no size
	return &LogFile{File: file, start: start}, nil
}

// Close masks and closes the file.
func (f *LogFile) Close() error { return errors.Join(f.maskNewLines(), f.File.Close()) }

func (f *LogFile) maskNewLines() error {
	if f.Found.Empty() || !f.isRewritable() {
		return nil
	}
	content, err := os.ReadFile(f.Name())
	if err != nil || int64(len(content)) < f.start {
		return err
	}
	written := string(content[f.start:])
	text := logValue.ReplaceAllStringFunc(written, f.maskValue)
	if text == written {
		return nil
	}
	if err := f.Truncate(f.start); err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return err
}

// isRewritable reports whether the log is a regular file that has not been rotated.
func (f *LogFile) isRewritable() bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	named, err := os.Stat(f.Name())
	return err == nil && named.Mode().IsRegular() && os.SameFile(opened, named)
}

// maskValue masks a match of logValue.
func (f *LogFile) maskValue(match string) string {
	value, err := strconv.Unquote(match[1:])
	if err != nil {
		value = match[1:]
	}
	if redacted := f.Found.Redact(value); redacted != value {
		return "=" + strconv.Quote(redacted)
	}
	return match
}
