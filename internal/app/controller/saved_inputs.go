package controller

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checkout"
)

// Suppose that a plan is saved with one time window as its argument, and applied with another. The planned changes are the same,
// but the run is not the one that was reviewed. This file therefore shows and checks a saved plan's inputs: its arguments,
// variables and environment. What can be checked depends on the release of pxrun that has saved the plan:
//
//  1. A current plan has a manifest of its files and inputs, which any copy (checkout) of the site can verify.
//  2. An older plan has only digests of its inputs, made with this controller's secret key.
//  3. The oldest plans have neither.
//
// For another checkout, as in a later CI job, Locate rewrites the plan's paths, and checkCheckout compares the fingerprints.

// checkInputs shows the flags of a saved plan, and refuses the plan if its inputs differ now.
func (s *session) checkInputs(saved SavedPlan) error {
	if line := saved.plannedWithLine(); line != "" && !s.req.combinedPlanApproved {
		s.c.View.Info(strings.TrimSuffix(line, "\n"))
	}
	if !saved.hasManifest() {
		return s.checkInputDigests(saved)
	}
	if at, err := s.checkoutPlace(); err == nil && at.Root != at.Dir { // the site is not in the working directory
		s.c.View.Info("Using the site in " + at.Root)
	}
	const afterPlanning = false // The files that planning reads are compared later, in a second call.
	return s.checkCheckout(afterPlanning)
}

// checkInputDigests handles cases 2 and 3.
func (s *session) checkInputDigests(saved SavedPlan) error {
	c := s.c
	if saved.Inputs == nil {
		return nil
	}
	key, err := c.planKey()
	if err != nil {
		return err
	}
	if differences := changedInputs(saved.Inputs, s.doc.Inputs(key)); len(differences) > 0 {
		return &engine.StaleError{Differences: differences}
	}
	return nil
}

func changedInputs(planned, now map[string]string) []string {
	var differences []string
	for name, was := range planned {
		switch is, set := now[name]; {
		case !set:
			differences = append(differences, name+" was set for the plan and is missing now")
		case is != was:
			differences = append(differences, name+" has a different value")
		}
	}
	for name := range now {
		if _, set := planned[name]; !set {
			differences = append(differences, name+" was not set for the plan")
		}
	}
	slices.Sort(differences)
	return differences
}

// assignedName is the NAME of NAME=VALUE.
func assignedName(assignment string) string {
	name, _, _ := strings.Cut(assignment, "=")
	return strings.TrimSpace(name)
}

// publicArguments are the values of --arg that may be stored and shown.
func (s *session) publicArguments() []string {
	return slices.DeleteFunc(slices.Clone(s.req.Arguments), s.sensitiveArgument)
}

// sensitiveArgument reports whether the NAME=VALUE of an argument must not be stored.
func (s *session) sensitiveArgument(arg string) bool {
	return s.doc.SensitiveArgument(s.book.Name, assignedName(arg)) || secret.HasKey(arg)
}

// plannedWithLine is a line with the flags that a plan was made with; "" if there were none.
func (p SavedPlan) plannedWithLine() string {
	words := p.flags()
	if len(words) == 0 {
		return ""
	}
	return "Planned with: " + strings.Join(words, " ") + "\n"
}

// flags are quoted for a shell. Values of variables are left out.
func (p SavedPlan) flags() (words []string) {
	for _, name := range p.Accept {
		words = append(words, "--accept", shellescape.Quote(name))
	}
	for _, arg := range p.Args {
		words = append(words, "--arg", shellescape.Quote(arg))
	}
	for _, v := range p.Vars {
		words = append(words, "--var", assignedName(v)+"=...")
	}
	for _, file := range p.VarFiles {
		words = append(words, "--var-file", shellescape.Quote(file))
	}
	selection := func(flag string, names []string) {
		if len(names) > 0 {
			words = append(words, flag, shellescape.Quote(strings.Join(names, ",")))
		}
	}
	selection("--cluster", strings.Fields(p.Cluster))
	selection("--limit", p.Limit)
	selection("--tags", p.Tags)
	selection("--skip-tags", p.SkipTags)
	for _, selector := range p.Only {
		words = append(words, "--only", shellescape.Quote(selector))
	}
	if p.Lab {
		words = append(words, "--lab")
	}
	return words
}

// argumentsOfApplyCommand returns what follows "pxrun apply" for a saved plan, with placeholders for missing sensitive values.
func (s *session) argumentsOfApplyCommand(file string) string {
	words := shellescape.Quote(file) + s.c.Flags
	for _, arg := range s.req.Arguments {
		if name := assignedName(arg); s.sensitiveArgument(arg) {
			words += " --arg " + name + "=..."
		}
	}
	for _, v := range s.req.Vars {
		if name := assignedName(v); sensitiveVariable(s.doc, v) {
			words += " --var " + name + "=..."
		}
	}
	return words
}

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
