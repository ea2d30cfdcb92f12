package library

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Open reads a library, and compares a fetched one with its commit. It needs neither git nor the network.
//
// A library is a folder of runbooks that several sites share. It is either local, or was fetched from the git commit
// that the site pins.
func Open(s Source) (*Library, error) {
	var pinned map[string]file
	_, err := os.Stat(s.Dir())
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && s.Commit == "":
		return nil, fmt.Errorf("%w %q. A source path is relative to the folder of this file; a git source needs a URL and a commit", ErrMissing, s.Dir())
	case missing:
		return nil, ErrNotFetched
	case s.Commit != "":
		if pinned, err = s.pinnedFiles(); err != nil {
			return nil, err
		}
	}
	l := &Library{Name: s.Name, Root: absolute(s.Dir())}
	files, err := l.scan(s, pinned)
	if err != nil {
		return nil, err
	}
	if pinned != nil {
		if changes := differences(pinned, files); changes != "" {
			return nil, fmt.Errorf("%w: in %s, %s", ErrAltered, s.Dir(), changes)
		}
	}
	digest := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if files[name].link && !l.containsLinkTarget(name) {
			return nil, fmt.Errorf("the link %s does not lead to a file inside the library. Replace the link with a copy of its target", filepath.Join(s.Dir(), name))
		}
		fmt.Fprintf(digest, "%s %t %s\x00", files[name].id, files[name].link, name)
	}
	l.Digest = digest.Sum(nil)
	return l, nil
}

// pinnedFiles lists the files of the pinned commit, from the git objects that Fetch has stored beside the library.
func (s Source) pinnedFiles() (map[string]file, error) {
	proof, err := os.ReadFile(s.proofFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotFetched
	} else if err != nil {
		return nil, err
	}
	objects := parseObjects(s.Commit, proof)
	return s.listFiles(func(key objectKey) ([]byte, error) {
		content, found := objects[key]
		if !found {
			return nil, fmt.Errorf("%w: %s is damaged, or belongs to another commit", ErrAltered, s.proofFile())
		}
		return content, nil
	})
}

// toolFile matches what git, pxrun and editors leave in a folder that somebody works in.
var toolFile = lazy.Compile(`^(\.(git|pxrun|idea|vscode|DS_Store)|\.#.*|#.*#|\..*\.sw[a-p]|.*~)$`)

// viewerFile matches what file managers and editors leave in a folder that somebody only reads.
var viewerFile = lazy.Compile(`^(\.DS_Store|Thumbs\.db|desktop\.ini|\.directory|\..*\.sw[a-p])$`)

// scan hashes the library's files. A site inside the library, such as the one for its tests, is not part of it.
func (l *Library) scan(s Source, pinned map[string]file) (map[string]file, error) {
	root, err := os.OpenRoot(s.Dir())
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	site := absolute(s.Base)
	if site == l.Root {
		return nil, errors.New("the library's source is the site's own folder. Move the library to a separate folder")
	}
	files := map[string]file{}
	entries := 0
	return files, fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entries++; entries > maxFiles {
			return errTooManyFiles
		}
		path := filepath.Join(l.Root, name)
		isForeign := path == site || toolFile.MatchString(d.Name())
		if s.Commit != "" { // nobody works in a fetched library, so fewer stray files are ignored
			_, isPinned := pinned[name]
			isForeign = !isPinned && d.Type().IsRegular() && viewerFile.MatchString(d.Name())
		}
		if isForeign {
			l.excluded = append(l.excluded, path)
			if d.IsDir() {
				return fs.SkipDir
			}
		} else if !d.IsDir() {
			files[name], err = hashFile(root, name, s.Commit)
		}
		return err
	})
}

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

// containsLinkTarget reports whether a link leads to a part of the library.
func (l *Library) containsLinkTarget(link string) bool {
	root, rootErr := filepath.EvalSymlinks(l.Root)
	target, err := filepath.EvalSymlinks(filepath.Join(l.Root, link))
	return rootErr == nil && err == nil && inside(root, target) && l.contains(l.Root+target[len(root):])
}

// differences names the files that are not as pinned. It ignores modes, which /etc/pve does not store.
func differences(pinned, found map[string]file) string {
	var all []string
	for name, want := range pinned {
		if have, exists := found[name]; !exists {
			all = append(all, name+" is missing")
		} else if have.id != want.id || have.link != want.link {
			all = append(all, name+" has changed")
		}
	}
	for name := range found {
		if _, exists := pinned[name]; !exists {
			all = append(all, name+" was added")
		}
	}
	slices.Sort(all)
	const listed = 5
	if len(all) > listed {
		all = append(all[:listed], fmt.Sprintf("and %d more", len(all)-listed))
	}
	return strings.Join(all, ", ")
}
