package checkout

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
)

const (
	// maxKeptSize is the size of the largest file that a site can read as text. For a larger file, only the digest is
	// kept.
	maxKeptSize = 4 << 20
	// maxHashedSize avoids reading disk images twice. For a larger file only the size is kept, because the change that
	// uploads the file has its checksum.
	maxHashedSize = 256 << 20
	unreadable    = "\x00unreadable"
)

// contentOf returns a text that stands for the content of a file or directory. For a small file, it is the content
// itself.
func contentOf(path string) string {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		return digestOfTree(path)
	}
	if err != nil || !info.Mode().IsRegular() {
		return unreadable
	}
	if info.Size() > maxHashedSize {
		return "\x00size " + strconv.FormatInt(info.Size(), 10)
	}
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return unreadable
	}
	defer f.Close()
	sum := sha256.New()
	head, err := io.ReadAll(io.TeeReader(io.LimitReader(f, maxKeptSize), sum))
	if err != nil {
		return unreadable
	}
	switch rest, err := io.Copy(sum, f); {
	case err != nil:
		return unreadable
	case rest > 0:
		return string(sum.Sum(nil))
	}
	return string(head)
}

// digestOfTree covers the names, contents and links below a directory.
func digestOfTree(dir string) string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return unreadable
	}
	sum := sha256.New()
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		content, err := os.Readlink(path)
		if err != nil {
			content = contentOf(path)
		}
		fmt.Fprintf(sum, "%q %s %d\n%s", entry.Name(), entry.Type(), len(content), content)
	}
	return string(sum.Sum(nil))
}
