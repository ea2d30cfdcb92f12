package cli

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/spf13/cobra"
)

// reportOptions are the flags of report.
type reportOptions struct {
	run            string
	html, markdown bool
	out            string
	where          runOptions
}

func newReportCommand(a *app) *cobra.Command {
	var o reportOptions
	cmd := &cobra.Command{
		Use: "report [RUN]", Short: "Write a report of a run",
		Long: long(`Writes a report of a run and all its resumes: the result, a timeline, the tasks on each host, guest migrations and
downtime, quorum votes, package versions, gate results, and any remaining temporary changes.

RUN is a run ID, or the first or last characters of an ID. The default RUN is the last run. With -i, pxrun also finds
the runs of other machines on the nodes.

The format is Markdown, unless a flag or the output file's extension (.html, .json) selects another. The HTML report is
a single file that works offline. See docs/guides/runs.md#create-a-report.

  pxrun report --html -o night.html
  pxrun report 01K9 --json`, exitOK, exitFailed),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				o.run = args[0]
			}
			store, err := a.runs(cmd.Context(), o.where, o.run)
			if err != nil {
				return err
			}
			return runReport(a, store, o)
		},
	}
	f := cmd.Flags()
	o.where.recordFlags(f)
	f.BoolVar(&o.html, "html", false, "write HTML")
	f.BoolVar(&o.markdown, "markdown", false, "write Markdown")
	f.StringVarP(&o.out, "out", "o", "", "write to this `FILE` instead of standard output")
	return cmd
}

// form is html, markdown or json: what a flag says, else what the file's ending does.
func (o reportOptions) form(json bool) (string, error) {
	var asked []string
	for name, set := range map[string]bool{"html": o.html, "markdown": o.markdown, "json": json} {
		if set {
			asked = append(asked, name)
		}
	}
	switch {
	case len(asked) > 1:
		slices.Sort(asked)
		return "", invalid("a report can have only one format: use one of --%s", strings.Join(asked, ", --"))
	case len(asked) == 1:
		return asked[0], nil
	case o.out == "":
		return "markdown", nil
	}
	switch ending := strings.ToLower(filepath.Ext(o.out)); ending {
	case ".html", ".htm":
		return "html", nil
	case ".md", ".markdown":
		return "markdown", nil
	case ".json":
		return "json", nil
	default:
		return "", invalid("cannot determine the format of %s: use the extension .html, .md or .json, or add --html, --markdown or --json", o.out)
	}
}

func runReport(a *app, store *journal.Store, o reportOptions) error {
	form, err := o.form(a.global.json)
	if err != nil {
		return err
	}
	id, err := store.Find(o.run)
	if err != nil {
		return controller.WithJournalExitCode(err)
	}
	page, err := a.page(id)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := writePage(&out, page, form); err != nil {
		return err
	}
	if o.out == "" {
		_, err := a.Out.Write(out.Bytes())
		return err
	}
	const mode = 0o644 // it is made to be shown; secrets are masked in the journal already
	if err := safefile.WriteFile(o.out, out.Bytes(), mode); err != nil {
		return err
	}
	if a.global.quiet || a.global.json {
		return nil
	}
	_, err = fmt.Fprintln(a.Out, a.look().Fold(fmt.Sprintf("Wrote %s (%d KB): %s", o.out, (out.Len()+1023)/1024, page.Verdict)))
	return err
}

func writePage(w io.Writer, page *report.Page, form string) error {
	switch form {
	case "html":
		return page.HTML(w)
	case "json":
		return report.WriteObject(w, page)
	default:
		return page.Markdown(w)
	}
}

// page reads a run and makes its report.
func (a *app) page(word string) (*report.Page, error) {
	store, err := a.store()
	if err != nil {
		return nil, err
	}
	id, err := store.Find(word)
	if err != nil {
		return nil, controller.WithJournalExitCode(err)
	}
	record, err := store.Load(id)
	if err != nil {
		return nil, controller.WithJournalExitCode(err)
	}
	released, err := journal.Released(record.History.Pending, store.Pending)
	if err != nil {
		return nil, err
	}
	return report.NewPage(report.PageOf{
		Run: record.ID, Command: record.Command, Runbook: record.Runbook, Cluster: record.Cluster, By: record.By(), Version: record.Version, Lab: record.Lab,
		Running: record.State == journal.Running, Damaged: record.Damaged, Released: released, Location: time.Local, Flags: a.stateFlag(),
		Site:          controller.SiteFlags(record.Meta),
		Limit:         record.Limit,
		Place:         record.AdvisedPlace(),
		Arguments:     record.Arguments,
		OutputRemoved: record.OutputRemoved,
		Rollbacks:     record.Rollbacks,
		ListsPackages: a.global.verbose > 0,
	}, record.Events), nil
}
