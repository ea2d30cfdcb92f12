// Package scaffold writes a new site into a folder: all of its files or none, and never over anything.
package scaffold

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// Blank is a site with placeholder nodes.
//
//go:embed blank.hcl
var Blank string

// SiteFile is the name of a site that is one file.
const SiteFile = "site.hcl"

// Files are texts by their paths in the site, with slashes.
type Files map[string]string

// Names lists the paths in order.
func (f Files) Names() []string { return slices.Sorted(maps.Keys(f)) }

// Read collects all files of a tree.
func Read(tree fs.FS) (Files, error) {
	files := Files{}
	return files, fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		files[name] = string(text)
		return err
	})
}

// Check refuses a folder that has a site already, since all .hcl files of a folder are read as one site, and one in
// which a name is taken. A symbolic link takes its name wherever it points.
func Check(dir string, names ...string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if source, ok := lists.Find(entries, runbooks.IsSource); ok {
		return fmt.Errorf("this folder already has a site (%q)", source.Name())
	}
	for _, name := range names {
		for _, step := range steps(name) {
			info, err := os.Lstat(filepath.Join(dir, step))
			switch {
			case errors.Is(err, fs.ErrNotExist):
			case err != nil:
				return err
			case step == name || !info.IsDir():
				return fmt.Errorf("%q already exists", step)
			}
		}
	}
	return nil
}

// steps lists the folders of a path, outermost first, and then the path.
func steps(name string) (all []string) {
	parts := strings.Split(name, "/")
	for i := range parts {
		all = append(all, strings.Join(parts[:i+1], "/"))
	}
	return all
}

// Write creates the files in dir. If one fails, it removes what it has created.
func Write(dir string, files Files) error {
	if err := Check(dir, files.Names()...); err != nil {
		return err
	}
	return Create(dir, files)
}

// Replace is Create for files that may exist. None is replaced before all have been written beside their places.
func Replace(dir string, files Files) error {
	beside := Files{}
	aside := func(name string) string { return fmt.Sprintf("%s.%d.new", name, os.Getpid()) }
	for name, text := range files {
		if info, err := os.Lstat(filepath.Join(dir, name)); err == nil && info.IsDir() {
			return fmt.Errorf("%q is a folder", name)
		}
		beside[aside(name)] = text
	}
	if err := Create(dir, beside); err != nil {
		return err
	}
	var errs []error
	for name := range files {
		errs = append(errs, os.Rename(filepath.Join(dir, aside(name)), filepath.Join(dir, name)))
	}
	return errors.Join(errs...)
}

// Create is Write for a folder that may hold other files of a site.
func Create(dir string, files Files) (err error) {
	var created []string
	defer func() {
		if err != nil {
			for _, path := range slices.Backward(created) {
				err = errors.Join(err, os.Remove(path))
			}
		}
	}()
	for _, name := range files.Names() {
		folderMode, fileMode := fs.FileMode(0o755), fs.FileMode(0o644)
		if strings.HasPrefix(name, "secrets/") { // placeholders, which will be overwritten with passwords
			folderMode, fileMode = 0o700, 0o600
		}
		all := steps(name)
		for _, folder := range all[:len(all)-1] {
			path := filepath.Join(dir, folder)
			if err := os.Mkdir(path, folderMode); err == nil {
				created = append(created, path)
			} else if !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
		// Not a temporary file and a hard link: /etc/pve has no links.
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
		if err != nil {
			return err
		}
		created = append(created, f.Name())
		_, err = f.WriteString(files[name])
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
