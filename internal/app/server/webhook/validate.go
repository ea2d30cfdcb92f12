package webhook

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// try loads the sites of the checkout from a copy of a commit. A site that loads now must load then: its schedules
// could otherwise neither run nor be paused.
func (w *worker) try(ctx context.Context, commit string) error {
	base, err := os.MkdirTemp("", "pxrun-webhook-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(base) }()
	tree := filepath.Join(base, "tree")
	if err := w.checkout.stage(ctx, commit, tree, filepath.Join(base, "index")); err != nil {
		return fmt.Errorf("cannot copy the commit: %w", err)
	}
	staged := func(path string) string {
		if inside, ok := w.checkout.within(path); ok {
			return filepath.Join(tree, w.checkout.root, inside)
		}
		return path
	}
	remains := func(path string) bool {
		_, err := os.Stat(staged(path))
		return err == nil
	}
	for _, site := range w.cfg.Fleet.Sites() {
		removed := site.Name != w.hook.Site && !slices.ContainsFunc(site.Paths, remains)
		if site.Error != "" || removed || !slices.ContainsFunc(site.Paths, w.checkout.holds) {
			continue
		}
		if err := w.cfg.Fleet.TryLoad(ctx, site.Name, staged); err != nil {
			return fmt.Errorf("site %s does not load from this commit, so the checkout was not updated: %s",
				site.Name, strings.ReplaceAll(err.Error(), tree, ""))
		}
	}
	return nil
}

// stage writes a commit to the checkout's own path below tree. What a checkout leaves alone is linked: ignored files,
// submodules, and the folders around it, which a site may name by a relative path.
func (c *checkout) stage(ctx context.Context, commit, tree, index string) error {
	root := filepath.Join(tree, c.root)
	if err := os.MkdirAll(root, 0o700); err != nil {
		return err
	}
	aside := *c
	aside.environ = append(slices.Clone(c.environ), "GIT_INDEX_FILE="+index)
	if _, err := aside.git(ctx, "read-tree", commit); err != nil {
		return err
	}
	if _, err := aside.git(ctx, "checkout-index", "--all", "--prefix="+root+"/"); err != nil {
		return err
	}
	linked, err := c.untouched(ctx)
	if err != nil {
		return err
	}
	files, err := os.OpenRoot(tree) // a link in the commit must not lead a write out of the copy
	if err != nil {
		return err
	}
	defer func() { _ = files.Close() }()
	for _, path := range linked {
		name := strings.TrimPrefix(path, "/")
		if info, err := files.Lstat(name); err == nil && info.IsDir() {
			_ = files.Remove(name) // succeeds only for an empty folder, which is how a submodule is written
		}
		if files.MkdirAll(filepath.Dir(name), 0o700) != nil {
			continue // the commit has something else there
		}
		if err := files.Symlink(path, name); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// untouched lists the paths in and around the work tree that a fast-forward does not write.
func (c *checkout) untouched(ctx context.Context) ([]string, error) {
	ignored, err := c.git(ctx, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory")
	if err != nil {
		return nil, err
	}
	tracked, err := c.git(ctx, "ls-files", "-z", "--stage")
	if err != nil {
		return nil, err
	}
	var paths []string
	for name := range strings.SplitSeq(ignored, "\x00") {
		if name != "" {
			paths = append(paths, filepath.Join(c.root, name))
		}
	}
	const submodule = "160000 "
	for entry := range strings.SplitSeq(tracked, "\x00") {
		if _, name, _ := strings.Cut(entry, "\t"); strings.HasPrefix(entry, submodule) {
			paths = append(paths, filepath.Join(c.root, name))
		}
	}
	for inner := c.root; inner != filepath.Dir(inner); inner = filepath.Dir(inner) {
		entries, _ := os.ReadDir(filepath.Dir(inner)) // a site cannot list such a folder either
		for _, e := range entries {
			if e.Name() != filepath.Base(inner) {
				paths = append(paths, filepath.Join(filepath.Dir(inner), e.Name()))
			}
		}
	}
	return paths, nil
}

// writable returns an error unless this process can fetch into the repository and update the work tree.
func (c *checkout) writable(ctx context.Context) error {
	repository, err := c.git(ctx, "rev-parse", "--absolute-git-dir")
	if err != nil {
		return err
	}
	return errors.Join(writable(c.root), writable(repository))
}

func writable(dir string) error {
	probe, err := os.MkdirTemp(dir, ".pxrun-") // git does not see an empty folder
	if err != nil {
		return fmt.Errorf("cannot write to the git checkout: %w; let the server's user write to the checkout. If the server runs under systemd, also add "+
			"ReadWritePaths=%s to its unit", err, dir)
	}
	return os.Remove(probe)
}
