package library

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/git"
)

// A library is a folder of runbooks that several sites share. This file downloads one from a git repository, at the
// commit that the site pins. Beside the files it stores the git objects of the commit and its trees, with
// which Open can later verify the files without git.

const (
	fetchTimeout = 5 * time.Minute
	maxFetched   = 256 << 20
)

// Outcome is what Fetch has done.
type Outcome string

// The outcomes.
const (
	Local    Outcome = "local"    // the library is a local folder
	Verified Outcome = "verified" // the files were there already
	Fetched  Outcome = "fetched"
	Restored Outcome = "restored" // altered files were replaced
)

// Fetch downloads a library, unless its files are there and match the commit.
func Fetch(ctx context.Context, s Source, environ []string) (Outcome, error) {
	outcome := Fetched
	switch _, err := Open(s); {
	case s.Commit == "": // only a repository has a commit
		return Local, err
	case errors.Is(err, ErrAltered):
		outcome = Restored
	case err == nil:
		_ = s.protectLineEndings() // a read-only checkout is still verified
		return Verified, nil
	case !errors.Is(err, ErrNotFetched):
		return Verified, err
	}
	dir, err := os.MkdirTemp("", "pxrun-library-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	d := &download{Source: s, git: git.Command{Dir: dir, Environ: append(git.Environ(environ), "GIT_DIR=."), Timeout: fetchTimeout}}
	for _, step := range []func(context.Context) error{d.fetchCommit, d.readTrees, d.readBlobs} {
		if err := step(ctx); err != nil {
			return "", err
		}
	}
	if err := d.writeFiles(); err != nil {
		return "", err
	}
	_, err = Open(s)
	return outcome, err
}

// download takes the files from a temporary repository. A checkout would apply the user's filters and line ends.
type download struct {
	Source
	git        git.Command
	gitObjects []byte
	files      map[string]file
	blobs      map[objectKey][]byte // the contents of the files
}

func (d *download) fetchCommit(ctx context.Context) error {
	format := "sha1"
	if len(d.Commit) == 2*sha256.Size {
		format = "sha256"
	}
	if _, err := d.git.Run(ctx, "init", "--quiet", "--bare", "--template=", "--object-format="+format); err != nil {
		return err
	}
	_, err := d.git.Run(ctx, "fetch", "--quiet", "--no-tags", "--depth=1", "--", d.repository(), d.Commit)
	if err == nil || errors.Is(err, git.ErrTimeout) {
		return err
	}
	// Some servers send only whole branches and tags.
	_, err = d.git.Run(ctx, "fetch", "--quiet", "--tags", "--", d.repository(), "+refs/heads/*:refs/remotes/origin/*")
	return err
}

func (d *download) catFile(ctx context.Context, option, ids string) ([]byte, error) {
	command := d.git
	command.Stdin = ids
	return command.Run(ctx, "cat-file", option)
}

func (d *download) readTrees(ctx context.Context) (err error) {
	d.files, err = d.listFiles(func(key objectKey) ([]byte, error) {
		batch, err := d.catFile(ctx, "--batch", key.id+"\n")
		if err != nil {
			return nil, err
		}
		d.gitObjects = append(d.gitObjects, batch...)
		objects := parseObjects(d.Commit, batch)
		if objects[objectKey{"tag", key.id}] != nil {
			return nil, fmt.Errorf("%s is the ID of a tag. Use the ID of the tag's commit, which git ls-remote lists as TAG^{}", key.id)
		}
		content, found := objects[key]
		if !found {
			return nil, fmt.Errorf("%s has no %s %s. Check the ID, and make sure that it has been pushed", git.Excerpt(d.Location), key.kind, key.id)
		}
		return content, nil
	})
	return err
}

func (d *download) readBlobs(ctx context.Context) error {
	var ids strings.Builder
	for _, f := range d.files {
		fmt.Fprintln(&ids, f.id)
	}
	sizes, err := d.catFile(ctx, "--batch-check=%(objectsize)", ids.String())
	if err != nil {
		return err
	}
	total := 0
	for text := range strings.FieldsSeq(string(sizes)) {
		size, _ := strconv.Atoi(text) // a missing object fails the verification
		total += size
	}
	if total > maxFetched {
		return fmt.Errorf("the source is larger than %d MiB. Set \"folder\" to the subfolder that contains the library", maxFetched>>20)
	}
	batch, err := d.catFile(ctx, "--batch", ids.String())
	d.blobs = parseObjects(d.Commit, batch)
	return err
}

// writeFiles writes directly to the final folder, because /etc/pve cannot rename a folder that contains files. The
// library counts as fetched only when gitObjectsFile exists, which is written last.
//
//nolint:gosec // the user of a timer or server must be able to read the files
func (d *download) writeFiles() error {
	if err := errors.Join(os.RemoveAll(d.gitObjectsFile()), os.RemoveAll(d.Dir()), os.MkdirAll(d.Dir(), 0o755)); err != nil {
		return err
	}
	root, err := os.OpenRoot(d.Dir())
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for name, f := range d.files {
		if err := writeFile(root, name, f, d.blobs[objectKey{"blob", f.id}]); err != nil {
			return fmt.Errorf("write to %s: %w", d.Dir(), err)
		}
	}
	if err := d.protectLineEndings(); err != nil {
		return err
	}
	return os.WriteFile(d.gitObjectsFile(), d.gitObjects, 0o644)
}

// protectLineEndings stops git from converting the libraries that a site commits. It keeps an existing attributes file.
func (s Source) protectLineEndings() error {
	name := filepath.Join(filepath.Dir(s.Dir()), ".gitattributes")
	if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.WriteFile(name, []byte("* -text -ident -filter\n"), 0o644) //nolint:gosec // as readable as the libraries
}

func writeFile(root *os.Root, name string, f file, content []byte) error {
	if err := root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	if f.link {
		return root.Symlink(string(content), name)
	}
	mode := fs.FileMode(0o644)
	if f.executable {
		mode = 0o755
	}
	return root.WriteFile(name, content, mode)
}
