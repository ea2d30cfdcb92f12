package machine

import (
	"strings"

	"github.com/pxrun/pxrun/lab/vfs"
)

// isTunable reports whether root can write to a path below /proc.
func isTunable(path string) bool {
	key := strings.TrimPrefix(path, "/sys/")
	return tunables[key] != "" || key == "net/ipv4/ip_forward" || key == "fs/file-max"
}

// tunableFile is a kernel setting that is open for writing.
type tunableFile struct {
	vfs.File
	proc    *procFS
	path    string
	written []byte
}

func (f *tunableFile) Write(data []byte) (int, error) {
	f.written = append(f.written, data...)
	value := strings.TrimSpace(string(f.written)) + "\n"
	f.proc.add(f.path, func() []byte { return []byte(value) })
	return len(data), nil
}
