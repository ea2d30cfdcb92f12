package controller

import (
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
)

// The inputs of a saved plan are the arguments, variables and environment with which it was created. This file shows
// them to the user, without sensitive values, and checks that they are the same when the plan is applied.

// checkInputs shows what a saved plan was made with, and refuses other arguments or another environment. Comparing the changes would not
// find that: an argument such as the time window alters no change.
func (s *session) checkInputs(saved SavedPlan) error {
	c := s.c
	if line := saved.describe(); line != "" && !s.req.combinedPlanApproved {
		c.View.Info(strings.TrimSuffix(line, "\n"))
	}
	if saved.hasManifest() { // fingerprints of its inputs, with which any copy (checkout) of the site can be compared
		if at, err := s.checkoutPlace(); err == nil && at.Root != at.Dir { // the site is not in the working directory
			c.View.Info("Using the site in " + at.Root)
		}
		const afterPlanning = false // this process has only loaded the site so far
		return s.checkCheckout(afterPlanning)
	}
	return s.checkInputDigests(saved)
}

// checkInputDigests checks a plan that has no manifest of its files. Such a plan has only digests of its inputs, which
// need the key in this state folder. The oldest plans have no digests either.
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

// describe is a line with the flags that a plan was made with; "" if there were none.
func (p SavedPlan) describe() string {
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

// applyWords are what follows "pxrun apply" for a plan saved to file, with placeholders for the sensitive values that it lacks.
func (s *session) applyWords(file string) string {
	words := shellescape.Quote(file) + s.c.Flags
	for _, arg := range s.req.Arguments {
		if name := assignedName(arg); s.sensitiveArgument(arg) {
			words += " --arg " + name + "=..."
		}
	}
	for _, v := range s.req.Vars {
		if name := assignedName(v); sensitive(s.doc, v) {
			words += " --var " + name + "=..."
		}
	}
	return words
}
