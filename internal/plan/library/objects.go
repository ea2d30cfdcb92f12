package library

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // git names its objects by it
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"path"
	"strings"
)

// A site pins a shared library to a git commit, and every load verifies the library's files without running git. This
// file therefore reads git's objects itself. A commit names a tree, a tree names files and further trees, and each ID
// is the hash of its object. listFiles follows this chain from the commit to the expected ID of each file.

// maxFiles bounds the entries of a library: every load reads all of them.
const maxFiles = 10_000

var errTooManyFiles = fmt.Errorf("the source has more than %d files and folders. Set \"folder\" to the subfolder that contains the library", maxFiles)

// file is a file or a link, with the ID that git gives its content.
type file struct {
	id               string
	link, executable bool
}

// newObjectHash hashes a git object's header; the caller adds the content. It uses SHA-1 if commit is a SHA-1 ID, else SHA-256.
func newObjectHash(commit, kind string, size int64) hash.Hash {
	h := sha256.New()
	if len(commit) == 2*sha1.Size {
		h = sha1.New() //nolint:gosec // as above
	}
	fmt.Fprintf(h, "%s %d\x00", kind, size)
	return h
}

func objectID(commit, kind string, content []byte) string {
	h := newObjectHash(commit, kind, int64(len(content)))
	_, _ = h.Write(content) // a hash does not fail
	return hex.EncodeToString(h.Sum(nil))
}

type objectKey struct{ kind, id string }

// parseObjects reads the output of git cat-file --batch. It computes the IDs itself, so a damaged object is missing.
func parseObjects(commit string, batch []byte) map[objectKey][]byte {
	objects := map[objectKey][]byte{}
	for {
		// An object is the line "ID KIND SIZE", its content, and a newline.
		header, rest, _ := bytes.Cut(batch, []byte("\n"))
		var claimed, kind string
		var size int
		if n, _ := fmt.Sscan(string(header), &claimed, &kind, &size); n < 3 || size < 0 || size >= len(rest) {
			return objects
		}
		objects[objectKey{kind, objectID(commit, kind, rest[:size])}] = rest[:size]
		batch = rest[size+1:]
	}
}

// The modes of a tree's entries.
const (
	treeMode       = "40000"
	executableMode = "100755"
	linkMode       = "120000"
	submoduleMode  = "160000"
)

type treeEntry struct{ mode, name, id string }

func parseTree(content []byte, idSize int) (entries []treeEntry, err error) {
	for len(content) > 0 {
		// An entry is "MODE NAME", a zero byte, and the ID in binary.
		header, rest, _ := bytes.Cut(content, []byte{0})
		mode, name, _ := strings.Cut(string(header), " ")
		if len(rest) < idSize {
			return nil, errors.New("the commit has a damaged tree")
		}
		if !fs.ValidPath(name) || name == "." || strings.Contains(name, "/") || strings.EqualFold(name, ".git") {
			return nil, fmt.Errorf("the commit has a file with the invalid name %q", name)
		}
		entries = append(entries, treeEntry{strings.TrimPrefix(mode, "0"), name, hex.EncodeToString(rest[:idSize])})
		content = rest[idSize:]
	}
	return entries, nil
}

// listFiles returns the files in the source's folder at its commit. Submodules are left out.
func (s Source) listFiles(read func(objectKey) ([]byte, error)) (map[string]file, error) {
	commit, err := read(objectKey{"commit", s.Commit})
	if err != nil {
		return nil, err
	}
	top, _, _ := strings.Cut(strings.TrimPrefix(string(commit), "tree "), "\n")
	prefix := strings.TrimPrefix(path.Clean(s.Folder)+"/", "./")
	files := map[string]file{}
	trees := []treeEntry{{id: top}} // a queue of the folders to read, each named by its whole path
	for i := 0; i < len(trees); i++ {
		content, err := read(objectKey{"tree", trees[i].id})
		if err != nil {
			return nil, err
		}
		entries, err := parseTree(content, len(s.Commit)/2)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			e.name = path.Join(trees[i].name, e.name)
			name, wanted := strings.CutPrefix(e.name, prefix)
			leadsToFolder := strings.HasPrefix(prefix, e.name+"/")
			switch {
			case e.mode == treeMode && (wanted || leadsToFolder):
				trees = append(trees, e)
			case wanted && e.mode != submoduleMode:
				files[name] = file{id: e.id, link: e.mode == linkMode, executable: e.mode == executableMode}
			}
		}
		if len(files)+len(trees) > maxFiles {
			return nil, errTooManyFiles
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("the commit has no files in the folder %q", path.Clean(s.Folder))
	}
	return files, nil
}
