package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/app/doctor"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/pflag"
)

// doctorOptions are the flags of doctor --report.
type doctorOptions struct {
	site          siteOptions
	network       networkOptions
	file, cluster string
}

func (o *doctorOptions) flags(f *pflag.FlagSet) {
	o.site.flags(f)
	o.network.flags(f)
	f.StringVar(&o.file, "report", "", "read the cluster, and save the commands and their answers in this `FILE`")
	f.StringVar(&o.cluster, "cluster", "", "the `CLUSTER` for --report, if the site has several")
}

func (o doctorOptions) checkFile() error {
	info, err := os.Stat(o.file)
	isFolder := err == nil && info.IsDir()
	if o.file == "" || isFolder || filepath.Ext(o.file) == ".hcl" {
		return invalid("--report takes the file to write, such as report.json, not %q", o.file)
	}
	if _, err := os.Stat(filepath.Dir(o.file)); err != nil {
		return invalid("--report: %w", err)
	}
	return nil
}

func (a *app) writeFaultReport(ctx context.Context, o doctorOptions) error {
	if err := o.checkFile(); err != nil {
		return err
	}
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	r := o.site.request(a)
	r.Cluster, r.Lab = o.cluster, o.network.lab
	a.readSecretsOnce()
	report, found, err := doctor.Collect(ctx, a.controller(o.network), r)
	if err != nil {
		return err
	}
	b := buildInfo()
	report.Version = fmt.Sprintf("%s, %s %s", b.Info, b.Go, b.Platform)
	if err := report.Write(o.file); err != nil {
		return fmt.Errorf("--report: %w", err)
	}
	if err := a.showDoctorFindings(found); err != nil {
		return err
	}
	return a.showFinding(doctor.Finding{Status: scheduler.CheckOK, Subject: "report", Detail: "wrote " + o.file + ", and sent it nowhere.\n" +
		"The file contains the names and addresses of your nodes, guests and storages.\n" +
		"Secrets, keys and notes are masked. Read the file before you share it."})
}

func (a *app) showDoctorFindings(found []doctor.Finding) error {
	for _, f := range found {
		if a.global.quiet && f.Status == scheduler.CheckOK {
			continue
		}
		if err := a.showFinding(f); err != nil {
			return err
		}
	}
	return nil
}
