package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/login"
)

//go:embed package.md
var packageDoc string

type packageArgs struct {
	Names       []string `hcl:"names" doc:"The Debian packages, without version or architecture." min:"1" example:"[\"chrony\"]"`
	State       string   `hcl:"state,optional" doc:"Present installs what is missing, latest also brings the newest version that the lists know, absent removes." default:"present" oneof:"present latest absent"`
	Purge       bool     `hcl:"purge,optional" doc:"With absent, delete the configuration too, also of packages that were removed before." default:"false"`
	UpdateCache bool     `hcl:"update_cache,optional" doc:"Refresh the package lists first, when something may have to be installed and they are older than an hour or than the repositories in /etc/apt." default:"true"`

	AllowLost []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes" doc:"SSH logins that the task may take away: pxrun's own, or those between the nodes."`
}

// Traits implements traits.Declarer.
func (packageArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Nodes,
		Rank:    7,
		Effects: forecast.Installs,
		Makes:   traits.Ref{In: "names"},
		RestsOn: []string{"apt_repository", "repository"},
	}
}

var packageName = lazy.Compile(`^[a-z0-9][a-z0-9+.-]+$`)

// Validate checks what the tags can't say.
func (a packageArgs) Validate() error {
	var errs []error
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
		errs = append(errs, schema.At("purge", errors.New(`it belongs to state = "absent"`)))
	}
	return errors.Join(errs...)
}

func newPackage() module.Module {
	return module.Define(module.Spec{
		Name: "package", Summary: "Install or remove Debian packages", Doc: packageDoc, Risk: module.RiskDisruptive,
		ExplicitFacts: true,
	}, module.Funcs[packageArgs, packageResult]{
		Probes: func(t module.Target, a packageArgs) []module.Probe { return probesOf(t, a.request().Probe()) },
		Plan:   planPackage,
		Read:   readPackage,
	})
}

func planPackage(ctx context.Context, t module.Target, a packageArgs) ([]module.Change, error) {
	for _, name := range a.Names {
		claim.OnHost(t, "package "+name).Ensure(a.State)
	}
	r := a.request()
	r.Judge = func(ctx context.Context, t module.Target, gate string, e apt.Effects) error {
		return login.Packages(ctx, t, a.AllowLost, gate, e.Removes, slices.Collect(maps.Keys(e.Installs)))
	}
	changes, err := apt.Plan(ctx, t, t.Host().Name, r)
	for i := range changes {
		login.Afterwards(t, a.AllowLost, &changes[i])
	}
	return changes, err
}

func (a packageArgs) request() apt.Request {
	return apt.Request{Names: a.Names, State: a.State, UpdateCache: a.UpdateCache, Purge: a.Purge}
}

type packageResult struct {
	Versions map[string]string `hcl:"versions" doc:"The installed version of each package; those that are not installed are missing."`
}

func readPackage(ctx context.Context, t module.Target, a packageArgs) (packageResult, error) {
	have, err := apt.Read(ctx, t, t.Host().Name, a.request())
	if err != nil {
		return packageResult{}, err
	}
	return packageResult{have.Installed}, nil
}
