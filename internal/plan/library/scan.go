package library

import (
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// This file lists the contents of a library, which is a folder of runbooks that several sites share. Some files in the
// folder do not count:
//
//   - People work in a local library. Their tools' files are ignored, and so is a site inside it, such as one for tests.
//   - A fetched library must equal its git commit. Only what looking at the folder may have added is ignored.

// toolFile matches what git, pxrun and editors leave in a folder that somebody works in.
var toolFile = lazy.Compile(`^(\.(git|pxrun|idea|vscode|DS_Store)|\.#.*|#.*#|\..*\.sw[a-p]|.*~)$`)

// viewerFile matches what file managers and editors leave in a folder that somebody only reads.
var viewerFile = lazy.Compile(`^(\.DS_Store|Thumbs\.db|desktop\.ini|\.directory|\..*\.sw[a-p])$`)

// scan hashes the library's files, and notes the ignored paths in l.excluded. pinned has the files of a fetched
// library's commit.
func (l *Library) scan(s Source, pinned map[string]file) (map[string]file, error) {
	root, err := os.OpenRoot(s.Dir())
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	site := safefile.Absolute(s.Base)
	if site == l.Root {
		return nil, errors.New("the library's source is the site's own folder. Move the library to a separate folder")
	}
	files := map[string]file{}
	entries := 0
	err = fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entries++; entries > maxFiles {
			return errTooManyFiles
		}
		path := filepath.Join(l.Root, name)
		var ignored bool
		if isLocal := s.Commit == ""; isLocal {
			ignored = path == site || toolFile.MatchString(d.Name())
		} else {
			_, isPinned := pinned[name]
			ignored = !isPinned && d.Type().IsRegular() && viewerFile.MatchString(d.Name())
		}
		if ignored {
			l.excluded = append(l.excluded, path)
			if d.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if !d.IsDir() {
			files[name], err = hashFile(root, name, s.Commit)
		}
		return err
	})
	return files, err
}

// hashFile computes the ID that git would give a file or link. commit only selects git's hash function.
func hashFile(root *os.Root, name, commit string) (file, error) {
	info, err := root.Lstat(name)
	switch {
	case err != nil:
		return file{}, err
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := root.Readlink(name)
		return file{id: objectID(commit, "blob", []byte(target)), link: true}, err
	case !info.Mode().IsRegular(): // opening a pipe would block
		return file{}, nil
	}
	f, err := root.Open(name)
	if err != nil {
		return file{}, err
	}
	defer f.Close()
	h := newObjectHash(commit, "blob", info.Size())
	_, err = io.Copy(h, f)
	return file{id: hex.EncodeToString(h.Sum(nil))}, err
}
