package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

// failWithCorrection is fail, followed by the right command if the command line has a known mistake.
func (a *app) failWithCorrection(ctx context.Context, cmd *cobra.Command, args []string, err error) {
	if exitCode(err) != exitInvalid || a.global.json {
		a.fail(cmd, err)
		return
	}
	c := correctLine(args, func(paths []string) siteNames { return a.siteNames(ctx, paths) })
	suggestions := c.suggestions()
	_, inFiles := errors.AsType[*controller.ProblemsError](err)
	explained := len(suggestions) > 0 || len(c.notes) > 0
	if cause, _, hasHint := strings.Cut(err.Error(), "\n"); explained && hasHint && !inFiles {
		err = invalid("%s", cause) // the general hint could contradict the correction
	}
	a.fail(cmd, err)
	look := a.lookOn(a.ErrTerminal)
	for _, note := range c.notes {
		_, _ = fmt.Fprintln(a.Err, look.Fold("    "+look.Advice(note)))
	}
	for _, suggestion := range suggestions { // in one line, so that no flag is lost when it is copied
		_, _ = fmt.Fprintln(a.Err, "    "+report.Clean(a.secrets.Redact(suggestion)))
	}
}

// sitePaths are the files and folders of the site that the line names.
func (l *commandLine) sitePaths() []string {
	paths := l.values("i", "inventory", "inventory-file", "chdir")
	if l.is("exec") {
		return paths
	}
	return append(paths, lists.Filter(l.words, func(word string) bool {
		info, err := os.Stat(word)
		return err == nil && (info.IsDir() || input.HasSuffix(word, ".hcl"))
	})...)
}

// canReadAgain is false for a pipe or a device, where a second read would wait.
func canReadAgain(path string) bool {
	info, err := os.Stat(path)
	return err == nil && (info.IsDir() || info.Mode().IsRegular())
}

func isSavedPlan(path string) bool {
	if !canReadAgain(path) {
		return false
	}
	saved, _, _ := controller.OpenPlan(path) // an unreadable file is not a plan
	return saved != nil
}

// siteNames looks up what a site declares. document returns nil if the site cannot be read.
type siteNames struct{ document func() *runbooks.Document }

// siteNames reads a site when it is first needed. It asks for no variable and reads no secret.
func (a *app) siteNames(ctx context.Context, paths []string) siteNames {
	return siteNames{sync.OnceValue(func() *runbooks.Document {
		if len(lists.Filter(paths, canReadAgain)) < len(paths) {
			return nil
		}
		a.InTerminal = false
		request := controller.Request{Files: paths, SecretsOf: []string{}}
		doc, _, err := a.controller(networkOptions{}).Read(ctx, request, false)
		if err != nil || doc == nil || doc.Site == nil {
			return nil
		}
		return doc
	})}
}

func (s siteNames) declaredRunbook(name string) (runbooks.RunbookInfo, bool) {
	var all []runbooks.RunbookInfo
	if doc := s.document(); doc != nil {
		all = slices.Concat(doc.Runbooks, doc.LibraryRunbooks)
	}
	return lists.Find(all, func(r runbooks.RunbookInfo) bool { return r.Name == name && !r.BuiltIn })
}

func (s siteNames) hasRunbook(name string) bool {
	if runbooks.IsBuiltIn(name) {
		return true
	}
	_, declared := s.declaredRunbook(name)
	return declared
}

// runbookFor is the runbook that a word names or means; "" if there is none.
func (s siteNames) runbookFor(word string) string {
	if s.hasRunbook(word) {
		return word
	}
	return builtInRunbookFor(word)
}

func (s siteNames) defaultRunbook(command string) string {
	if command == "rehearse" {
		return rehearsedRunbook
	}
	if doc := s.document(); doc != nil {
		return doc.DefaultRunbook()
	}
	return ""
}

func (s siteNames) arguments(runbook string) []runbooks.Argument {
	if book, declared := s.declaredRunbook(runbook); declared || !runbooks.IsBuiltIn(runbook) {
		return book.Arguments
	}
	return runbooks.BuiltInArguments(runbook)
}

func (s siteNames) argument(runbook, name string) (fleet.Argument, bool) {
	return lists.Find(lists.Map(s.arguments(runbook), fleet.ArgumentOf), func(a fleet.Argument) bool { return a.Name == name })
}

func (s siteNames) variable(name string) (declared, sensitive bool) {
	if doc := s.document(); doc != nil {
		for _, v := range doc.Variables {
			if v.Name == name {
				return true, v.Sensitive
			}
		}
	}
	return false, false
}

func (s siteNames) selectsHosts(patterns string) bool {
	doc := s.document()
	if doc == nil || len(input.List(patterns)) == 0 {
		return false
	}
	hosts, err := controller.SelectHosts(doc.Site, input.List(patterns))
	return err == nil && len(hosts) > 0
}

// clusterOf is the cluster that has this name, or a node of this name.
func (s siteNames) clusterOf(name string) string {
	if doc := s.document(); doc != nil {
		for _, cluster := range doc.Site.Clusters {
			if cluster.Name == name || slices.Contains(cluster.Nodes, name) {
				return cluster.Name
			}
		}
	}
	return ""
}
