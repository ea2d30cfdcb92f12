package storage

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/blockdev"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed multipath.md
var multipathDoc string

type multipathArgs struct {
	WWIDs        []string      `hcl:"wwids" min:"1" doc:"WWIDs of all multipath iSCSI LUNs." example:"[\"36001405a1b2c3d4e5f60718293a4b5c6\"]"`
	Paths        int           `hcl:"paths,optional" default:"2" min:"1" doc:"Minimum active or standby paths per LUN."`
	ActiveWithin time.Duration `hcl:"active_within,optional" default:"1m" min:"1s" doc:"Time allowed for paths to become active."`
}

// Traits implements traits.Declarer.
func (*multipathArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Storages, Rank: 4, Effects: forecast.Devices, Part: traits.BeforeRestore}
}

type multipathOut struct {
	Devices map[string]string `hcl:"devices" doc:"The multipath device of each WWID."`
}

var (
	wwidForm         = lazy.Compile(`^[0-9A-Za-z][0-9A-Za-z_.:-]*$`)
	multipathPackage = apt.Request{Names: []string{"multipath-tools"}, State: apt.Present, UpdateCache: true}
)

// Validate checks the form of the WWIDs.
func (a *multipathArgs) Validate() error {
	var errs []error
	for i, wwid := range a.WWIDs {
		at := fmt.Sprintf("wwids[%d]", i)
		if !wwidForm.MatchString(wwid) {
			errs = append(errs, schema.At(at, fmt.Errorf("%q is not a WWID: /lib/udev/scsi_id -g -u -d /dev/sdX prints a disk's WWID", wwid)))
		}
		if slices.Contains(a.WWIDs[:i], wwid) {
			errs = append(errs, schema.At(at, fmt.Errorf("%s is listed twice", wwid)))
		}
	}
	return errors.Join(errs...)
}

func multipath() module.Module {
	known := func(_ module.Target, a multipathArgs) multipathOut {
		out := multipathOut{Devices: map[string]string{}}
		for _, wwid := range a.WWIDs {
			out.Devices[wwid] = blockdev.ByID + "dm-uuid-mpath-" + wwid
		}
		return out
	}
	return module.Define(module.Spec{
		Name: "multipath", Summary: "Set up multipath for iSCSI LUNs, and verify their paths", Doc: multipathDoc,
	}, module.Funcs[multipathArgs, multipathOut]{
		Probes: func(t module.Target, _ multipathArgs) []module.Probe {
			return append(diskProbes(t, multipathProbe), module.Probe{Host: t.Host().Name, Command: multipathPackage.Probe()})
		},
		Plan:  planMultipath,
		Known: known,
		Read: func(_ context.Context, t module.Target, a multipathArgs) (multipathOut, error) {
			return known(t, a), nil
		},
	})
}

// planMultipath writes the file before it installs the package, so that the daemon never starts without the blacklist.
func planMultipath(ctx context.Context, t module.Target, args multipathArgs) ([]module.Change, error) {
	module.ClaimOnHost(t, "multipath").Arguments(args, "wwids")
	host := t.Host().Name
	n, err := readDisks(ctx, t, multipathGate, multipathProbe)
	if err != nil {
		return nil, err
	}
	a := multipathSetup{args, n.proxmoxManages(forecast.Of(t))}
	// A login by an earlier task shows its LUNs only after a moment: while applying, the wait for the paths decides.
	login := forecast.Of(t).May(forecast.Storages) ||
		forecast.Of(t).On(host).AnyFor(forecast.Need{Thing: traits.Device})
	if refusals := n.multipathRefusals(a, login || t.Performing()); len(refusals) > 0 {
		return nil, refusals
	}
	var changes []module.Change
	if have, want := n.answers["file"], a.file(); have != want {
		write := writeMultipath(host, have, want)
		if a.shared {
			write.Impact.Warnings = []string{"Proxmox VE manages multipath on " + host + " too, so pxrun does not blacklist other WWIDs"}
		}
		changes = append(changes, write)
	}
	install, err := apt.Plan(ctx, t, host, multipathPackage)
	if err != nil {
		return nil, err
	}
	changes = append(changes, install...)
	lacks := n.multipathLacks(a)
	if len(changes)+len(lacks) == 0 {
		return nil, nil
	}
	c := module.Change{
		ID: host + "/multipath/paths", Host: host, Action: module.Run,
		Summary: fmt.Sprintf("reconfigure multipathd and wait for %d active paths to %s", a.Paths, strings.Join(a.WWIDs, ", ")),
		Apply:   func(ctx context.Context, t module.Target) error { return activateMultipath(ctx, t, a) },
	}
	if len(changes) == 0 {
		c.Impact.Warnings = lacks
	}
	if slices.ContainsFunc(a.WWIDs, func(wwid string) bool { return len(n.pathsTo(wwid)) == 0 }) {
		c.Predicted = "the node does not see every LUN yet"
	}
	return append(changes, c), nil
}

var writeScript = safefile.Script("write a file", `mounted "${1%/*}" && mkdir -p "${1%/*}" && rewrite "$1" cat`)

func putMultipath(ctx context.Context, t module.Target, text string) error {
	c := transport.Command{Script: writeScript, Argv: []string{multipathConf}, Stdin: []byte(text)}
	_, err := members.Run(ctx, t, t.Host().Name, "write "+multipathConf, c)
	return err
}

func writeMultipath(host, have, want string) module.Change {
	c := module.Change{
		ID: host + "/multipath/file", Host: host, Action: module.Create, Summary: "write " + multipathConf, After: want,
		Apply: func(ctx context.Context, t module.Target) error {
			return putMultipath(ctx, t, want+safefile.Unloaded)
		},
	}
	if have != "" {
		c.Action, c.Before = module.Update, have
	}
	return c
}

// activateScript takes the WWIDs. By default multipathd maps only those that multipath -a has recorded. That needs
// the kernel's driver, which the unit loads.
var activateScript = "# map the LUNs\n" + shares.PastDead + `
past_dead_shares systemctl enable --now multipathd.service || exit
for wwid in "$@"; do multipath -a "$wwid" >&2 || { echo "multipath -a $wwid failed" >&2; exit 1; }; done
multipathd reconfigure >&2`

func activateMultipath(ctx context.Context, t module.Target, a multipathSetup) error {
	c := transport.Command{Script: activateScript, Argv: a.WWIDs, Timeout: actTimeout}
	if _, err := members.Run(ctx, t, t.Host().Name, "reconfigure multipathd", c); err != nil {
		return err
	}
	if err := putMultipath(ctx, t, a.file()); err != nil {
		return err
	}
	return t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("each LUN has %d active paths", a.Paths), Timeout: a.ActiveWithin,
		Check: func(ctx context.Context) error {
			n, err := readDisks(ctx, t, multipathGate, multipathProbe)
			if err != nil {
				return err
			}
			if lacks := n.multipathLacks(a); len(lacks) > 0 {
				return fmt.Errorf("%s (check: multipath -ll; iscsiadm -m session)", strings.Join(lacks, "; "))
			}
			return nil
		},
	})
}
