package library

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/safefile"
)

// Open reads a library, and compares a fetched one with its commit. It needs neither git nor the network.
//
// A library is a folder of runbooks that several sites share. It is either local, or was fetched from the git commit
// that the site pins. Open hashes the folder's files, requires them to match that commit, and sums them up in
// Library.Digest.
func Open(s Source) (*Library, error) {
	isLocal := s.Commit == ""
	var pinned map[string]file // the files of the commit; nil for a local library
	_, err := os.Stat(s.Dir())
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && isLocal:
		return nil, fmt.Errorf("%w %q. A source path is relative to the folder of this file; a git source needs a URL and a commit", ErrMissing, s.Dir())
	case missing:
		return nil, ErrNotFetched
	case !isLocal:
		if pinned, err = s.pinnedFiles(); err != nil {
			return nil, err
		}
	}
	l := &Library{Name: s.Name, Root: safefile.Absolute(s.Dir())}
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
	stored, err := os.ReadFile(s.gitObjectsFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotFetched
	} else if err != nil {
		return nil, err
	}
	objects := parseObjects(s.Commit, stored)
	return s.listFiles(func(key objectKey) ([]byte, error) {
		content, found := objects[key]
		if !found {
			return nil, fmt.Errorf("%w: %s is damaged, or belongs to another commit", ErrAltered, s.gitObjectsFile())
		}
		return content, nil
	})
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
