package controller

import (
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
)

// Suppose that a plan is saved with one time window as its argument, and applied with another. The planned changes are the same,
// but the run is not the one that was reviewed. This file therefore shows and checks a saved plan's inputs: its arguments,
// variables and environment. What can be checked depends on the release of pxrun that has saved the plan:
//
//  1. A current plan has a manifest of its files and inputs, which any copy (checkout) of the site can verify.
//  2. An older plan has only digests of its inputs, made with this controller's secret key.
//  3. The oldest plans have neither.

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
		if slices.ContainsFunc(s.doc.Runbooks, func(rb runbooks.RunbookInfo) bool { return rb.Name == s.book.Name && len(rb.Arguments) > 0 }) {
			c.View.Warn("this plan was saved by an older pxrun, which did not record --arg. Arguments that you do not specify again use their defaults")
		}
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
