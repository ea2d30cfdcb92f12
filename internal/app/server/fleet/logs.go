package fleet

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/lists"
)

const defaultWindow, maxWindow = 64 << 10, 1 << 20

// Logs lists the host logs of a run. Only the controller that ran it has them.
func (f *Fleet) Logs(id string) ([]HostLog, error) {
	if _, err := f.store.Info(id); err != nil {
		return nil, f.public(err)
	}
	sizes, err := f.store.LogSizes(id)
	logs := []HostLog{}
	for _, host := range slices.Sorted(maps.Keys(sizes)) {
		logs = append(logs, HostLog{Host: host, Size: sizes[host]})
	}
	return logs, f.public(err)
}

// Log reads up to length bytes from an offset on, or the last ones if it is negative. length is 64 KiB if not set, and at most 1 MiB.
// The window ends with a line unless that is too long, and the next one begins at its To.
func (f *Fleet) Log(id, host string, from, length int64) (LogWindow, error) {
	return f.readLog(id, host, from, length, from < 0)
}

// LogBefore is Log for the window that ends at an offset. It begins with a line unless that is too long.
func (f *Fleet) LogBefore(id, host string, to, length int64) (LogWindow, error) {
	return f.readLog(id, host, to, length, true)
}

func (f *Fleet) readLog(id, host string, at, length int64, backward bool) (LogWindow, error) {
	logs, err := f.Logs(id)
	if err != nil {
		return LogWindow{}, err
	}
	log, found := lists.Find(logs, func(l HostLog) bool { return l.Host == host })
	if !found {
		return LogWindow{}, fail(ErrNotFound, "this controller has no log of host %q in run %s", host, id)
	}
	return f.openLog(id, log, at, length, backward)
}

func (f *Fleet) openLog(id string, log HostLog, at, length int64, backward bool) (LogWindow, error) {
	file, err := os.Open(f.store.LogFile(id, log.Host))
	if err != nil {
		return LogWindow{}, f.public(err)
	}
	defer func() { _ = file.Close() }()
	w, err := window(file, log, at, min(cmp.Or(max(length, 0), defaultWindow), maxWindow), backward)
	return w, f.public(err)
}

func window(r io.ReaderAt, log HostLog, at, length int64, backward bool) (LogWindow, error) {
	if at < 0 || at > log.Size {
		at = log.Size
	}
	from, to := at, min(at+length, log.Size)
	if backward {
		from, to = max(at-length, 0), at
	}
	text := make([]byte, to-from)
	n, err := r.ReadAt(text, from)
	if err != nil && !errors.Is(err, io.EOF) { // logs are cut when the disk is full
		return LogWindow{}, err
	}
	switch text = text[:n]; {
	case n == 0:
	case backward && from > 0:
		skip := firstBreak(text)
		from, text = from+int64(skip), text[skip:]
	case !backward && to < log.Size:
		text = text[:lastBreak(text)]
	}
	return LogWindow{HostLog: log, From: from, To: from + int64(len(text)), Text: strings.ToValidUTF8(string(text), "\uFFFD")}, nil
}

// firstBreak is where the second line begins, or else the first character. Something always follows it.
func firstBreak(text []byte) int {
	if i := bytes.IndexByte(text[:len(text)-1], '\n'); i >= 0 {
		return i + 1
	}
	return max(slices.IndexFunc(text, utf8.RuneStart), 0)
}

// lastBreak is where the last whole line ends, or else where the last character begins. It is never 0.
func lastBreak(text []byte) int {
	if i := bytes.LastIndexByte(text, '\n'); i >= 0 {
		return i + 1
	}
	for i := len(text) - 1; i > max(0, len(text)-1-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) {
			return i
		}
	}
	return len(text)
}
