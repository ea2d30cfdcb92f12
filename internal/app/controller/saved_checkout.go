package controller

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/checkout"
)

// A saved plan may be applied in another checkout, that is, another copy of the site's files, as in a later CI job. The
// plan has a manifest with fingerprints of the files and variables that it has read. Locate rewrites the plan's paths for
// the local checkout, for example from /job1/site to /job2/site, and checkCheckout compares the fingerprints.

// checkoutPlace returns the site's root, the working directory and the home directory.
func (s *session) checkoutPlace() (checkout.Place, error) {
	paths, err := Absolute([]string{siteRoot(s.req.Paths()), "."})
	if err != nil {
		return checkout.Place{}, err
	}
	return checkout.Place{Root: paths[0], Dir: paths[1], Home: s.c.Home}, nil
}

// manifest describes the inputs of a plan that is saved to file.
func (s *session) manifest(file string) (*checkout.Manifest, error) {
	at, err := s.checkoutPlace()
	if err != nil {
		return nil, err
	}
	m := s.reads.Manifest(at, s.c.Secrets.Redact)
	// An absolute path outside the checkout, such as /etc/site.vars, must stay the same in every checkout.
	m.PinOutsidePaths(slices.Concat(s.req.Paths(), s.req.VarFiles))
	m.File, err = filepath.Abs(file)
	return m, err
}

// hasManifest reports whether the plan's inputs can be verified in another checkout. That requires the manifest (Checkout)
// and the digests of the arguments (Inputs). Plans from older versions of pxrun lack one or both. p may be nil.
func (p *SavedPlan) hasManifest() bool { return p != nil && p.Checkout != nil && p.Inputs != nil }

// checkCheckout refuses a saved plan whose inputs differ here. It is called before anything is dialled, and again for
// what planning has read.
func (s *session) checkCheckout(afterPlanning bool) error {
	if !s.req.Saved.hasManifest() {
		return nil
	}
	at, err := s.checkoutPlace()
	if err != nil {
		return err
	}
	m := s.req.Saved.Checkout
	differences := m.Differences(s.reads, at, afterPlanning)
	if len(differences) == 0 {
		return nil
	}
	differences = slices.Insert(differences, 0, "the files or variables have changed")
	if at.Root != m.Root {
		differences = append(differences, fmt.Sprintf("The plan was created in %s, and compared with %s.", m.Root, at.Root),
			"To apply the plan with another copy of the site's files, specify that copy with -i.")
	}
	return &engine.StaleError{Differences: differences}
}

// Locate points a plan that was read from file at the checkout to apply it in. r has the user's -i and --var-file.
func (p *SavedPlan) Locate(file string, r Request) error {
	if len(p.Review.NotRun) > 0 {
		return Fail(engine.ExitRefused, fmt.Errorf("%s was created with --no-site-code, so it does not show everything that a "+
			"run would do.\nFix: once you trust the files, plan again without --no-site-code", file))
	}
	if len(p.Paths) == 0 {
		return Invalid("the saved plan %s lists no site files.\nFix: create a new plan with pxrun plan --out", file)
	}
	paths, err := Absolute(append([]string{".", file}, r.Files...))
	if err != nil {
		return err
	}
	workDir, planFile, given := paths[0], paths[1], paths[2:]
	if p.Checkout == nil {
		p.locateOld(workDir, given)
	} else {
		p.locateByManifest(workDir, planFile, given)
	}
	if len(r.Files) == 0 && isMissingFile(p.Paths[0]) {
		return Invalid("the site of %s is not at %s.\nFix: change to the site's folder, or specify the folder with -i", file, p.Paths[0])
	}
	// A CI job may write its variables to a new temporary file each time. The user's --var-file then replaces the missing
	// file. That is safe, because checkCheckout compares the values.
	if len(r.VarFiles) > 0 {
		p.VarFiles = slices.DeleteFunc(p.VarFiles, isMissingFile)
	}
	return nil
}

// locateByManifest rewrites the plan's paths for the local checkout. dir is the working directory, file is the plan's file,
// and given are the paths of -i.
func (p *SavedPlan) locateByManifest(dir, file string, given []string) {
	m := p.Checkout
	var root string
	switch {
	case len(given) == 0:
		root = m.Find(dir, file) // never ""
	case len(given) == 1 && isFolder(given[0]):
		root = m.RootIn(given[0])
	}
	if root == "" { // no copy of the recorded layout was found, so -i replaces the paths
		root = siteRoot(given)
		p.Paths = given
	} else {
		p.Paths = m.Move(root, p.Paths)
	}
	p.VarFiles = m.Move(root, p.VarFiles)
}

// locateOld finds the site of a plan without a manifest. It keeps the recorded folder, unless that is gone or -i names
// another.
func (p *SavedPlan) locateOld(dir string, given []string) {
	if len(given) == 0 && !isMissingFile(p.Paths[0]) {
		return
	}
	oldRoot, newRoot := p.Paths[0], dir
	if filepath.Ext(oldRoot) == ".hcl" {
		oldRoot = filepath.Dir(oldRoot)
	}
	if len(given) > 0 {
		newRoot = siteRoot(given)
	}
	// This temporary manifest only serves to replace oldRoot with newRoot in paths. It leaves the paths outside oldRoot alone.
	mover := &checkout.Manifest{Place: checkout.Place{Root: oldRoot}}
	mover.PinOutsidePaths(slices.Concat(p.Paths, p.VarFiles))
	p.VarFiles = mover.Move(newRoot, p.VarFiles)
	if slices.ContainsFunc(given, func(path string) bool { return path != newRoot }) { // -i names more than the site's folder
		p.Paths = given
	} else {
		p.Paths = mover.Move(newRoot, p.Paths)
	}
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
