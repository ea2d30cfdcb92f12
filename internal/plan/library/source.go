package library

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// Source says where a library of runbooks and modules comes from. It holds the settings of a site's HCL block `library`.
type Source struct {
	Name string
	// Location is a folder or a git repository. Commit is set for a repository, and Folder may name a subfolder of either.
	Location, Commit, Folder string
	// Base is the folder of the file that has the block.
	Base string
}

// The reasons why a library cannot be used.
var (
	ErrUnpinned   = errors.New("a git source needs a full commit ID")
	ErrMissing    = errors.New("there is no folder")
	ErrNotFetched = errors.New("the library's commit has not been fetched")
	ErrAltered    = errors.New("the fetched files do not match the commit")
)

var (
	commitID = lazy.Compile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)
	// Like git, treat a location with a colon before the first slash as remote: https://host/repo or user@host:repo.
	remoteForm    = lazy.Compile(`^[^/]+:`)
	terraformForm = lazy.Compile(`^[\w+.-]+::|[?&]ref=|\.git//`)
)

// Validate checks the form of a source. Its errors do not repeat a URL, which may contain a password.
func (s Source) Validate() error {
	scheme, _, isURL := strings.Cut(s.Location, "://")
	isGit := s.Commit != "" || remoteForm.MatchString(s.Location) || strings.HasSuffix(s.Location, ".git")
	switch {
	case s.Location == "" || strings.HasPrefix(s.Location, "-"):
		return errors.New("source must be a folder or the URL of a git repository")
	case terraformForm.MatchString(s.Location):
		return errors.New(`source must be a URL that git clone accepts, without "git::", "?ref=" or "//". Set the arguments "commit" and "folder" instead`)
	case isURL && !slices.Contains([]string{"https", "http", "ssh", "git", "file"}, scheme):
		return errors.New("the URL of a git repository must start with https://, http://, ssh://, git:// or file://")
	case s.Folder != "" && !filepath.IsLocal(s.Folder):
		return fmt.Errorf("\"folder\" must be a relative path inside the source, not %q", s.Folder)
	case isGit && !commitID.MatchString(s.Commit):
		return fmt.Errorf(`%w, as in commit = "<40 hex digits>". Branches, tags and short IDs can change. To see the IDs: git ls-remote URL`, ErrUnpinned)
	}
	return nil
}

// Dir is the folder with the library's files. The source must be valid.
func (s Source) Dir() string {
	if s.Commit == "" {
		return filepath.Join(s.localPath(), s.Folder)
	}
	name := s.Name + "-" + s.Commit[:12]
	if folder := path.Clean(s.Folder); folder != "." {
		name += fmt.Sprintf("-%.3x", sha256.Sum256([]byte(folder)))
	}
	return filepath.Join(s.Base, ".pxrun", "libraries", name)
}

// gitObjectsFile returns the path of the file that stores git's commit and tree objects. They contain the hashes against which
// the fetched files are verified.
func (s Source) gitObjectsFile() string { return s.Dir() + ".objects" }

func (s Source) localPath() string {
	if filepath.IsAbs(s.Location) {
		return s.Location
	}
	return filepath.Join(s.Base, s.Location)
}

func (s Source) repository() string {
	if remoteForm.MatchString(s.Location) {
		return s.Location
	}
	return safefile.Absolute(s.localPath())
}
