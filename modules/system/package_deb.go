package system

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// resolveDeb fills in the name and version of the package in the task's file, if it has one.
func (a packageArgs) resolveDeb(ctx context.Context, t module.Target) (packageArgs, error) {
	if a.Deb == "" {
		return a, nil
	}
	_, coming, err := inspectInput(ctx, t, "deb", a.Deb)
	if err != nil {
		return a, err
	}
	if coming != "" {
		return a, depends.OnEarlierTask(fmt.Errorf("the package cannot be read yet: %s", coming))
	}
	r, err := run(ctx, t, transport.Command{Argv: []string{"dpkg-deb", "--field", a.Deb, "Package", "Version"}})
	if err != nil {
		return a, fmt.Errorf("deb: cannot read the package: %w", err)
	}
	fields := config.ParsePairs(r.Out(), " ")
	name, version := fields["Package:"], fields["Version:"]
	switch {
	case !packageName.MatchString(name) || version == "":
		return a, fmt.Errorf("deb: %s has no valid package name and version", a.Deb)
	case a.Version != "" && a.Version != version:
		return a, fmt.Errorf("deb: %s contains version %s, but the task asks for %s", a.Deb, version, a.Version)
	}
	a.Names = []string{name}
	a.Versions = map[string]string{name: version}
	return a, nil
}

// predictDeb is the installation of a file that an earlier task brings. The run plans the task again, with all checks.
func (a packageArgs) predictDeb(host string, unread error) []module.Change {
	c := module.Change{
		ID: host + "/install", Host: host, Summary: "install " + a.Deb, Action: module.Create, Risk: module.RiskDisruptive,
		Varies: true, Predicted: unread.Error(),
		Apply: func(context.Context, module.Target) error { return module.Untouched(unread) },
	}
	forecast.Add(&c, forecast.Installs)
	forecast.Add(&c, forecast.RebootCause(a.Deb))
	return []module.Change{c}
}

// refuseOldDeb keeps a forgotten file from reverting a later upgrade.
func (a packageArgs) refuseOldDeb(host, gate string, e apt.Effects) error {
	if a.Deb == "" || a.Version != "" {
		return nil
	}
	name := a.Names[0]
	installed, offered := e.Upgrades[name], a.Versions[name]
	if installed == "" || pve.CompareVersions(installed, offered) <= 0 {
		return nil
	}
	return &module.Refusal{
		Host: host, Gate: gate, Saw: fmt.Sprintf("%s %s is installed, and the file has the older version %s", name, installed, offered),
		Fix: fmt.Sprintf("use a newer file, or set version = %q to downgrade", offered),
	}
}
