package identity

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A task's argument may name a file or directory on the controller, such as the source of a copy. A resume must notice
// if it was edited, so its contents are part of the digest of the task's arguments. d.sources caches them by path.

// sourceDigest digests the contents of a local file or directory. Its own path differs between controllers.
func (d *Digester) sourceDigest(source string) any {
	if digest, known := d.sources.Load(source); known {
		return digest
	}
	top, err := filepath.EvalSymlinks(source)
	if err != nil { // a built-in script, or an error that the module reports
		return source
	}
	sum := sha256.New()
	_ = filepath.WalkDir(top, func(file string, _ fs.DirEntry, _ error) error {
		fmt.Fprintf(sum, "%q %s\n", strings.TrimPrefix(file, top), fileDigest(file))
		return nil
	})
	digest, _ := d.sources.LoadOrStore(source, hex.EncodeToString(sum.Sum(nil)))
	return digest
}

// fileDigest stands for one entry of a directory: a link's target, a large file's size and time, or a small file's
// hash. It is "" for anything else.
func fileDigest(file string) string {
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() {
		target, _ := os.Readlink(file)
		return target
	}
	if info.Size() > largeFile {
		return fmt.Sprint(info.Size(), info.ModTime().UnixNano())
	}
	data, _ := os.ReadFile(file) // the module reports an error
	return fmt.Sprintf("%x", sha256.Sum256(data))
}
