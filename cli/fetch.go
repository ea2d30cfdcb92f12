package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

func newFetchCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "fetch [PATH...]", Short: "Download the site's libraries from git",
		Long: long(`Downloads the git commit of each library block into .pxrun/libraries, next to the block's file. pxrun verifies a library
that is already there, and restores its modified files. No other command downloads libraries.

PATH is a file or folder of the site. The default is the value of -i, or the current folder. See
docs/guides/libraries.md.`, exitOK, exitFailed, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runFetch(cmd.Context(), a, siteOptions{paths: args})
		},
	}
}

func runFetch(ctx context.Context, a *app, o siteOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	var sources []library.Source
	for _, site := range controller.FindSites(o.request(a)) {
		found, problems := runbooks.LibrarySources(ctx, site.Request.Paths(), a.Home)
		if err := a.tell(problems); err != nil {
			return err
		}
		sources = append(sources, found...)
	}
	if len(sources) == 0 && !a.global.quiet {
		a.note("The site has no library block, so there is nothing to fetch.")
	}
	var failures []error
	for _, source := range sources {
		outcome, err := library.Fetch(ctx, source, a.Environ)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("library %q: %w", source.Name, err))
		} else if err := a.showLibrary(source, outcome); err != nil {
			return err
		}
	}
	return errors.Join(failures...)
}

func (a *app) showLibrary(source library.Source, outcome library.Outcome) (err error) {
	if a.global.json {
		return report.WriteObject(a.Out, struct {
			Type   string          `json:"type"`
			Name   string          `json:"name"`
			Status library.Outcome `json:"status"`
			Commit string          `json:"commit,omitempty"`
			Path   string          `json:"path"`
		}{"library", source.Name, outcome, source.Commit, source.Dir()})
	}
	if !a.global.quiet {
		_, err = fmt.Fprintf(a.Out, "%s: %s, in %s\n", source.Name, outcome, report.Clean(source.Dir()))
	}
	return err
}

func (a *app) hasLibraries(ctx context.Context, o siteOptions) bool {
	sources, _ := runbooks.LibrarySources(ctx, o.files(a), a.Home) // a load reports the problems
	return len(sources) > 0
}

// startsWithLibrary tells LIBRARY.RUNBOOK from the name of a missing file. It also holds if the site's libraries are not
// known, because of an error in a file or because a pipe can be read only once. The load then decides.
func (a *app) startsWithLibrary(word string, args []string) bool {
	paths := siteOptions{paths: lists.Filter(args, exists)}.files(a)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && !info.IsDir() && !info.Mode().IsRegular() {
			return true
		}
	}
	sources, problems := runbooks.LibrarySources(context.Background(), paths, a.Home)
	if problems.HasErrors() && problems[0].Subject != nil {
		return true
	}
	return slices.ContainsFunc(sources, func(s library.Source) bool { return strings.HasPrefix(word, s.Name+".") })
}
