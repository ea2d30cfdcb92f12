package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

func newValidateCommand(a *app) *cobra.Command {
	var o siteOptions
	cmd := &cobra.Command{
		Use: "validate [PATH...]", Short: "Check your files without connecting to a node",
		Long: long(`Checks the site's syntax, names, types, references, module arguments and addresses, without connecting to a host or
reading secrets. It also shows the next two runs of each schedule.

PATH is a file or folder of the site. The default is the value of -i, or the current folder. If all PATHs are Lua files,
they are checked for syntax errors and undefined globals.`, exitOK),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.paths = args
			return runValidate(cmd.Context(), a, o)
		},
	}
	o.flags(cmd.Flags())
	return cmd
}

func runValidate(ctx context.Context, a *app, o siteOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	if len(o.paths) > 0 && !slices.ContainsFunc(o.paths, func(path string) bool { return !luafile.Is(path) }) {
		return validateLua(a, o.paths)
	}
	r := o.request(a)
	r.CheckUnused = true
	doc, err := a.controller(networkOptions{}).Load(ctx, r, false)
	if err != nil {
		return err
	}
	names := append([]string{}, doc.RunbookNames()...)
	idle := a.notInstalled(ctx, doc)
	if len(idle) > 0 {
		a.note(fmt.Sprintf("no timer was found on this machine for %s (%s). If no other machine has a timer either, run: pxrun schedule install%s",
			report.Count(len(idle), "schedule"), list(idle), a.controller(networkOptions{}).Hint(o.request(a))))
	}
	firings := outlooks(doc.Schedules, a.Now())
	if a.global.json {
		return report.WriteObject(a.Out, struct {
			Type     string    `json:"type"`
			Files    []string  `json:"files"`
			Runbooks []string  `json:"runbooks"`
			Idle     []string  `json:"schedules_not_installed,omitempty"`
			Next     []outlook `json:"next_firings,omitempty"`
		}{"valid", doc.Names, names, idle, firings})
	}
	if a.global.quiet {
		return nil
	}
	text := fmt.Sprintf("%s with %s", report.Count(len(doc.Names), "file"), report.Count(len(doc.Site.Hosts), "host"))
	if len(names) > 0 {
		text += " and " + report.Count(len(names), "runbook") + " (" + list(names) + ")"
	}
	text = "Valid: " + text + ".\n"
	for _, f := range firings {
		text += report.Clean(fmt.Sprintf("Schedule %q %s.", f.Schedule, f.Text)) + "\n"
	}
	_, err = fmt.Fprint(a.Out, text)
	return err
}

// outlook is the next firing of a schedule that no blackout skips.
type outlook struct {
	Schedule string    `json:"schedule"`
	Due      time.Time `json:"due,omitzero"`
	Text     string    `json:"text"`
}

func outlooks(schedules []runbooks.Schedule, now time.Time) (all []outlook) {
	for _, s := range schedules {
		due, text := s.Outlook(now)
		all = append(all, outlook{s.Name, due, text})
	}
	return all
}

// validateLua is validate for Lua files.
func validateLua(a *app, paths []string) error {
	var problems diag.List
	for _, path := range paths {
		text, err := input.ReadFile(path, lua.MaxSource)
		if err != nil {
			return invalid("%w", err)
		}
		problems = append(problems, luafile.Check(path, input.Normalize(text))...)
	}
	if err := a.tell(diag.Sort(problems)); err != nil {
		return err
	}
	if a.global.json {
		return report.WriteObject(a.Out, map[string]any{"type": "valid", "files": paths, "runbooks": []string{}})
	}
	if a.global.quiet {
		return nil
	}
	_, err := fmt.Fprintf(a.Out, "Valid: %s.\n", report.Count(len(paths), "script"))
	return err
}
