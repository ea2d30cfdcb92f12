package cli

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/pve/behind"
)

// showUpdates is `pxrun status --updates`.
func (a *app) showUpdates(ctx context.Context, s statusReader) error {
	status, err := s.ReadUpdates(ctx)
	switch {
	case err != nil:
		return err
	case len(status.Machines)+len(status.Broken) == 0:
		return invalid("no site declares a cluster %q", s.cluster)
	case a.global.json:
		out := a.secrets.Writer(a.Out)
		err = errors.Join(writeUpdateObjects(out, status), out.Close())
	default:
		err = output.Masked(a.Out, &a.secrets, a.look(), func(w io.Writer, l report.Look) error {
			l.Whole = a.level() >= report.Verbose
			return report.Updates(w, status.Machines, reportClusters(status.Broken), l)
		})
	}
	return cmp.Or(err, exitWith(status.Code()))
}

func writeUpdateObjects(out io.Writer, status controller.UpdateStatus) error {
	for _, m := range status.Machines {
		object := struct {
			Type string `json:"type"`
			behind.Machine
		}{"machine_updates", m}
		if err := report.WriteObject(out, object); err != nil {
			return err
		}
	}
	return writeStatusObjects(out, status.Broken)
}
