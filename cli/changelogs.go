package cli

import (
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/pve/changelog"
	"github.com/spf13/pflag"
)

func (o *runOptions) changelogsFlag(f *pflag.FlagSet) {
	f.BoolVar(&o.Changelogs, "changelogs", false, "show what the package updates fix: urgency, CVE numbers and changelogs")
}

func (v *view) Changelogs(r changelog.Report) error {
	return v.Suspend(func() error {
		if v.global.json {
			if v.events != nil {
				v.events.Flush()
			}
			return report.WriteObject(v.Out, struct {
				Type string `json:"type"`
				changelog.Report
			}{"changelogs", r})
		}
		look := v.look()
		look.Whole, look.Summary = v.level() >= report.Verbose, v.global.quiet
		return report.Changelogs(v.Out, r, look)
	})
}

func (v *workerView) Changelogs(r changelog.Report) error {
	if inner, ok := v.View.(controller.ChangelogView); ok {
		return inner.Changelogs(r)
	}
	return nil
}
