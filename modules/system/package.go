package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/login"
)

//go:embed package.md
var packageDoc string

type packageArgs struct {
	Names       []string `hcl:"names,optional" doc:"Package names, without version or architecture." min:"1" example:"[\"chrony\"]"`
	Deb         string   `hcl:"deb,optional" json:",omitzero" doc:"Absolute path of a host's .deb file, instead of \"names\"."`
	State       string   `hcl:"state,optional" doc:"The desired state. \"latest\" also upgrades." default:"present" oneof:"present latest absent"`
	Purge       bool     `hcl:"purge,optional" doc:"On removal, also delete configuration files." default:"false"`
	UpdateCache bool     `hcl:"update_cache,optional" doc:"Before an installation, refresh package lists that are over an hour old or predate a repository change." default:"true"`

	Version  string            `hcl:"version,optional" doc:"Exact version, which may be a downgrade." example:"\"4.6.1-3\""`
	Versions map[string]string `hcl:"versions,optional" doc:"Exact versions by package." example:"{ chrony = \"4.6.1-3\" }"`

	AllowLost []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes" doc:"SSH logins that may break: pxrun's own, or those between nodes."`
}

// Traits implements traits.Declarer.
func (packageArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Nodes,
		Rank:      7,
		Effects:   forecast.Installs,
		Makes:     traits.Ref{In: "names"},
		DependsOn: []string{"apt_repository", "repository"},
	}
}

var packageName = lazy.Compile(`^[a-z0-9][a-z0-9+.-]+$`)

// Validate checks what the tags can't say.
func (a packageArgs) Validate() error {
	var errs problems
	errs.add((len(a.Names) == 0) == (a.Deb == ""), "names", "set either names or deb")
	if a.Deb != "" {
		errs.add(!plainPath(a.Deb) || path.Ext(a.Deb) != ".deb", "deb",
			"must be an absolute path on the host that ends in .deb; upload or download the file with an earlier task")
		errs.add(a.State != apt.Present, "deb", `requires state = "present"; to remove the package, use the argument "names"`)
	}
	for i, name := range a.Names {
		at := fmt.Sprintf("names[%d]", i)
		if !packageName.MatchString(name) {
			errs = append(errs, schema.At(at, fmt.Errorf("%q is not a valid Debian package name", name)))
		}
		if slices.Contains(a.Names[:i], name) {
			errs = append(errs, schema.At(at, fmt.Errorf("%q is listed twice", name)))
		}
	}
	if a.Purge && a.State != apt.Absent {
		errs = append(errs, schema.At("purge", errors.New(`requires state = "absent"`)))
	}
	if a.Version != "" {
		errs = append(errs, a.checkVersion("version", a.Version))
	}
	for _, name := range slices.Sorted(maps.Keys(a.Versions)) {
		errs = append(errs, a.checkVersion("versions", a.Versions[name]))
		if !slices.Contains(a.Names, name) {
			errs = append(errs, schema.At("versions", fmt.Errorf("%q is not listed in the argument \"names\"", name)))
		}
	}
	return errors.Join(errs...)
}

// packageVersion ends in neither + nor -, which apt would take for an order.
var packageVersion = lazy.Compile(`^([0-9]+:)?[0-9]([A-Za-z0-9.+~-]*[A-Za-z0-9~])?$`)

func (a packageArgs) checkVersion(field, version string) error {
	switch {
	case a.State != apt.Present:
		return schema.At(field, errors.New(`requires state = "present"`))
	case !packageVersion.MatchString(version):
		return schema.At(field, fmt.Errorf("invalid version %q: write it in full, as apt-cache policy shows it", version))
	}
	return nil
}

func newPackage() module.Module {
	return module.Define(module.Spec{
		Name: "package", Summary: "Install or remove Debian packages", Doc: packageDoc, Risk: module.RiskDisruptive,
	}, module.Funcs[packageArgs, packageResult]{
		Probes: func(t module.Target, a packageArgs) []module.Probe {
			if a.Deb != "" { // the name is not known yet
				return nil
			}
			return probesOf(t, a.request().Probe())
		},
		Plan: planPackage,
		Read: readPackage,
	})
}

func planPackage(ctx context.Context, t module.Target, a packageArgs) ([]module.Change, error) {
	a, err := a.resolveDeb(ctx, t)
	if depends.NeedsEarlierTask(err) {
		return a.predictDeb(t.Host().Name, err), nil
	}
	if err != nil {
		return nil, err
	}
	r := a.request()
	for _, name := range a.Names {
		claimed := module.ClaimOnHost(t, "package "+name)
		claimed.Ensure(a.State)
		if a.State == apt.Latest || r.Versions[name] != "" {
			claimed.Set("version", cmp.Or(r.Versions[name], apt.Latest))
		}
	}
	r.Judge = func(ctx context.Context, t module.Target, gate string, e apt.Effects) error {
		if err := a.refuseOldDeb(t.Host().Name, gate, e); err != nil {
			return err
		}
		if len(e.Upgrades)+len(e.Removes) > 0 { // a new package restarts no running service
			if refusals := gates.RefuseInstallation(ctx, t, t.Host().Name, gate); len(refusals) > 0 {
				return refusals
			}
		}
		return login.Packages(ctx, t, a.AllowLost, gate, e.Removes, slices.Collect(maps.Keys(e.Installs)))
	}
	changes, err := apt.Plan(ctx, t, t.Host().Name, r)
	for i := range changes {
		login.Afterwards(t, a.AllowLost, &changes[i])
	}
	return changes, err
}

func (a packageArgs) request() apt.Request {
	versions := map[string]string{}
	for _, name := range a.Names {
		if version := cmp.Or(a.Versions[name], a.Version); version != "" {
			versions[name] = version
		}
	}
	return apt.Request{Names: a.Names, File: a.Deb, Versions: versions, State: a.State, UpdateCache: a.UpdateCache, Purge: a.Purge}
}

type packageResult struct {
	Versions map[string]string `hcl:"versions" doc:"Installed versions by package."`
}

func readPackage(ctx context.Context, t module.Target, a packageArgs) (packageResult, error) {
	a, err := a.resolveDeb(ctx, t)
	if err != nil {
		return packageResult{}, err
	}
	have, err := apt.Read(ctx, t, t.Host().Name, a.request())
	if err != nil {
		return packageResult{}, err
	}
	return packageResult{have.Installed}, nil
}
